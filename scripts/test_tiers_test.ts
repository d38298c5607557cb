// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { describeTestFile, isInTiers } from "./test_tiers.ts";

Deno.test("describeTestFile() reads the file's own lines, and has a default tier", () => {
  strictEqual(describeTestFile("rpc/a_test.ts", "").tier, "quick");
  strictEqual(describeTestFile("tests/api/a_test.ts", "").tier, "ci");
  deepStrictEqual(
    describeTestFile("a_test.ts", "// x\r\n// @tier full\r\n// @lock a\n// @lock b"),
    {
      path: "a_test.ts",
      tier: "full",
      locks: ["a", "b"],
      parts: 1,
      isRandomized: false,
      hasMoreInFull: false,
    },
  );
});

Deno.test("describeTestFile() refuses an unknown tier, so that no file drops out of all runs", () => {
  throws(() => describeTestFile("a_test.ts", "// @tier slow"), /a_test.ts: unknown tier "slow"/);
});

Deno.test("the full tier also has the randomized tests of the other tiers", () => {
  const plain = describeTestFile("a_test.ts", "");
  const random = describeTestFile("a_test.ts", `import "../base/${"testing_seed"}.ts";`);
  deepStrictEqual([plain, random].map((file) => isInTiers(file, ["full"])), [false, true]);
  deepStrictEqual([plain, random].map((file) => isInTiers(file, ["ci"])), [false, false]);
});

Deno.test("a file with some tests in the full tier runs in both of its tiers", () => {
  const file = describeTestFile("tests/a_test.ts", `import "./support/${"full_tier"}.ts";`);
  deepStrictEqual([isInTiers(file, ["ci"]), isInTiers(file, ["full"])], [true, true]);
});
