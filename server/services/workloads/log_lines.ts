// SPDX-License-Identifier: AGPL-3.0-or-later

/** Splits the log of a container into lines of limited length. @module */

/** containerd splits longer lines too. */
export const MAX_LINE = 16_384;

/** The cluster is asked for this limit, and not trusted to keep it. */
export const MAX_LOG_BYTES = 32 << 20;

/** Yields the complete lines of each part of a log, and an incomplete line at the end. */
export async function* linesOf(
  parts: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): AsyncGenerator<string[]> {
  const decoder = new TextDecoder();
  let [rest, size] = ["", 0];
  for await (const part of parts) {
    const lines = (rest + decoder.decode(part, { stream: true })).split(/\r?\n/)
      .map((line) => line.slice(0, MAX_LINE));
    rest = lines.pop() ?? "";
    if (lines.length > 0) yield lines;
    if ((size += part.length) >= MAX_LOG_BYTES) break;
  }
  if (rest !== "") yield [rest];
}
