// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { parseSize } from "./size.ts";

Deno.test("parseSize() reads decimal and binary units in any case", () => {
  for (
    const [text, bytes] of [
      ["0", 0],
      ["512", 512],
      ["1,000b", 1000],
      ["100GB", 1e11],
      ["1.5 GiB", 1.5 * 2 ** 30],
      ["2ti", 2 ** 41],
      [".5k", 500],
    ] as const
  ) assert.equal(parseSize(text), bytes, text);
});

Deno.test("parseSize() rejects malformed sizes", () => {
  for (const text of ["", "GB", "-1", "1 2", "1.2.3", "1GBit", "constructor"]) {
    assert.equal(parseSize(text), undefined, text);
  }
});
