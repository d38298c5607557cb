// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { download } from "./download.ts";
import { digestOf } from "./manifest.ts";
import { HURRIED, temporaryDirectory } from "./testing.ts";

const DATA = Uint8Array.from({ length: 100 }, (_, index) => index);
const EXPECTED = { digest: digestOf(DATA), size: DATA.length };

/** Downloads from a source whose responses end after five bytes. */
async function downloadInPieces(hasRanges: boolean): Promise<unknown> {
  using directory = temporaryDirectory();
  return await download({
    ...HURRIED,
    root: directory.path,
    partial: `${directory.path}/partial`,
    expected: EXPECTED,
    request: ({ range = "" }) => {
      const from = hasRanges ? Number(/\d+/.exec(range)?.[0] ?? 0) : 0;
      const headers = { "content-range": `bytes ${from}-99/100` };
      const init = from === 0 ? {} : { status: 206, headers };
      return Promise.resolve(new Response(DATA.slice(from, from + 5), init));
    },
  });
}

Deno.test("download() survives any number of interruptions while it advances", async () => {
  deepStrictEqual(await downloadInPieces(true), EXPECTED);
  await rejects(downloadInPieces(false), /ended after 5 of 100 bytes/);
});
