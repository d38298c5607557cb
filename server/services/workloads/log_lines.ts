// SPDX-License-Identifier: AGPL-3.0-or-later

/** Splits the log of a container into lines of limited length. @module */

import { splitLines } from "../../../lib/base/lines.ts";

/** containerd splits longer lines too. */
export const MAX_LINE = 16_384;

/** The cluster is asked for this limit, and not trusted to keep it. */
export const MAX_LOG_BYTES = 32 << 20;

type Parts = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** Yields the complete lines of each part of a log, and an incomplete line at the end. */
export async function* linesOf(
  parts: Parts,
): AsyncGenerator<string[]> {
  for await (const lines of splitLines(limitSize(parts), { maxLength: MAX_LINE })) {
    yield lines.map((line) => line.replace(/\r$/, ""));
  }
}

async function* limitSize(parts: Parts): AsyncGenerator<Uint8Array> {
  let size = 0;
  for await (const part of parts) {
    yield part;
    if ((size += part.length) >= MAX_LOG_BYTES) return;
  }
}
