// SPDX-License-Identifier: AGPL-3.0-or-later

/** Splits a stream of UTF-8 into lines of limited length. @module */

export interface LineOptions {
  /** In UTF-16 code units. A longer line is cut, unless `tooLong` makes an error of it. */
  readonly maxLength: number;
  readonly tooLong?: () => Error;
  /** What follows the last line feed: yielded unless it is empty (default), always, or never. */
  readonly rest?: "unlessEmpty" | "always" | "never";
}

/**
 * Yields the lines that each chunk completes, without their line feeds. Unlike `node:readline`, it
 * does not split at U+2028, which JSON may contain.
 */
export async function* splitLines(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { maxLength, tooLong, rest = "unlessEmpty" }: LineOptions,
): AsyncGenerator<string[]> {
  const limit = (line: string): string => {
    if (line.length <= maxLength) return line;
    if (tooLong !== undefined) throw tooLong();
    return line.slice(0, maxLength);
  };
  const decoder = new TextDecoder();
  let open = "";
  for await (const chunk of chunks) {
    const [first = "", ...others] = decoder.decode(chunk, { stream: true }).split("\n");
    const lines = [open + first, ...others].map(limit);
    open = lines.pop() ?? "";
    if (lines.length > 0) yield lines;
  }
  open = limit(open + decoder.decode());
  if (rest === "always" || rest === "unlessEmpty" && open !== "") yield [open];
}
