// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A file that is too large for a request is named by its checksum and size. An agent that lacks the
 * content asks the sender of the request for it, part by part.
 *
 * @module
 */

import type { RenderedTask } from "../../../proto/gen/soul/keeper_pb.ts";
import { matching } from "./forms.ts";

/** The most that a task carries itself: in base64, this fits into a request. */
export const MAX_INLINE_MIB = 5;

/** Precedes the checksum in an agent's request for a part of a file. */
export const FILE_DOWNLOAD = "file:";

export const FILE_STREAM = matching(/^[\da-f]{64}:\d{1,10}$/, '"SHA256:SIZE"');

export interface FileStream {
  readonly sha256: string;
  readonly size: number;
}

export function formatStream({ sha256, size }: FileStream): string {
  return `${sha256}:${size}`;
}

export function parseStream(text: string): FileStream {
  const [sha256 = "", size] = text.split(":");
  return { sha256, size: Number(size) };
}

/** Lists the files that the agent may ask for while it runs a task. */
export function streamsOf({ module, params = {} }: RenderedTask): FileStream[] {
  if (module === "core.file.present" && params.stream) return [parseStream(String(params.stream))];
  if (module !== "core.directory.present") return [];
  return Object.values(params.streams ?? {}).map(String).map(parseStream);
}
