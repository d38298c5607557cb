// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { forSeeds } from "../fleet/testing.ts";
import { compareNames } from "./order.ts";

const PARTS = [..."abzAZ0019-._ /é", "\u0301", "007", "9007199254740993", "9007199254740992"];

Deno.test("compareNames() orders texts as a numeric collator does", () => {
  const { compare } = new Intl.Collator("en", { numeric: true });
  return forSeeds(20, (roll) => {
    const text = () => Array.from({ length: roll(4) }, () => PARTS[roll(PARTS.length)]).join("");
    for (let turn = 0; turn < 500; turn++) {
      const start = text();
      const [a, b] = [start + text(), start + text()];
      deepStrictEqual([a, b, Math.sign(compareNames(a, b))], [a, b, compare(a, b)]);
    }
  });
});
