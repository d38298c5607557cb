// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { refused } from "../../soulstack/destiny/testing.ts";
import { readInput } from "./input_values.ts";

Deno.test("an input that is a mode keeps its leading zero, or is refused", () => {
  const read = (word: string) =>
    readInput(new Map([["dir_mode", { type: "integer" }]]), [], [word]);
  for (const word of ["dir_mode=0420", "{files: [{mode: 0420}]}"]) {
    assert.match(refused(() => read(word)), /mode_not_a_string/);
  }
  assert.deepEqual(["mode=0420", "dir_mode=0o644", "{hour: 0420}"].map(read), [{ mode: "0420" }, {
    dir_mode: 420n,
  }, { hour: 420n }]);
});
