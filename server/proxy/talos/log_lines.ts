// SPDX-License-Identifier: AGPL-3.0-or-later

/** Redacts secrets from the logs that machines stream through the Talos proxy. @module */

import { Buffer } from "node:buffer";
import { redactLogLine } from "../../../link/logs/log_secrets.ts";
import { DataSchema } from "../../../proto/gen/talos/common_pb.ts";
import { decodeMessage, encodeMessage } from "../../../lib/rpc/grpc/service.ts";

/** An incomplete line is buffered up to this size. containerd splits lines at 16 KiB. */
export const MAX_LINE_BYTES = 1024 * 1024;

const TOO_LONG = Buffer.from("[a line of more than 1 MiB is left out]\n");
const LINE_FEED = 0x0a;

/** Redacts a message that holds whole lines. */
export function redactRecord(message: Uint8Array, known: readonly string[]): Uint8Array {
  const data = decodeMessage(DataSchema, message);
  return encodeMessage(DataSchema, { ...data, bytes: redactLines([data.bytes], known) });
}

/** Redacts a log stream whose messages may be split anywhere, even inside a secret. */
export async function* redactLog(
  messages: AsyncIterable<Uint8Array>,
  known: () => readonly string[],
): AsyncGenerator<Uint8Array> {
  let held: Uint8Array[] = [];
  let lineBytes = 0;
  const withHeld = (rest: Uint8Array): Uint8Array => {
    const parts = lineBytes > MAX_LINE_BYTES
      ? [TOO_LONG, rest.subarray(rest.indexOf(LINE_FEED) + 1)]
      : [...held, rest];
    held = [];
    lineBytes = 0;
    return encodeMessage(DataSchema, { bytes: redactLines(parts, known()) });
  };
  for await (const message of messages) {
    const { metadata, bytes } = decodeMessage(DataSchema, message);
    const end = bytes.lastIndexOf(LINE_FEED) + 1;
    if (end > 0) yield withHeld(bytes.subarray(0, end));
    lineBytes += bytes.length - end;
    if (lineBytes > MAX_LINE_BYTES) held = [];
    else if (end < bytes.length) held.push(new Uint8Array(bytes.subarray(end)));
    if (metadata?.error) yield encodeMessage(DataSchema, { metadata });
  }
  if (lineBytes > 0) yield withHeld(new Uint8Array());
}

/** Lines without a secret stay as they are, whatever their encoding. */
function redactLines(parts: readonly Uint8Array[], known: readonly string[]): Uint8Array {
  const bytes = Buffer.concat(parts);
  const text = bytes.toString();
  // A fleet may have a token per machine, so first select the few that occur in the text.
  const present = known.filter((token) => text.includes(token));
  const clean = text.split("\n").map((line) => redactLogLine(line, present)).join("\n");
  return clean === text ? bytes : Buffer.from(clean);
}
