// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { type LineOptions, splitLines } from "./lines.ts";

async function split(text: string, options: LineOptions): Promise<string[]> {
  const chunks = [...new TextEncoder().encode(text)].map((byte) => Uint8Array.of(byte));
  return (await Array.fromAsync(splitLines(chunks, options))).flat();
}

Deno.test("splitLines() splits only at line feeds, and treats the rest as asked", async () => {
  const maxLength = 9;
  deepStrictEqual(await split("ä\u2028b\n\nc", { maxLength }), ["ä\u2028b", "", "c"]);
  deepStrictEqual(await split("a\n", { maxLength }), ["a"]);
  deepStrictEqual(await split("a\n", { maxLength, rest: "always" }), ["a", ""]);
  deepStrictEqual(await split("a\nb", { maxLength, rest: "never" }), ["a"]);
});

Deno.test("splitLines() cuts or refuses a long line", async () => {
  deepStrictEqual(await split("abcd\nef\n", { maxLength: 2 }), ["ab", "ef"]);
  await rejects(split("abc", { maxLength: 2, tooLong: () => new Error("long") }), /long/);
});
