// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { findUnprinted } from "../support/manual_output.ts";
import { isOutput, isRunnable, readPages } from "../support/manual_pages.ts";

const PRINTED = "Plan:\n12:00:01  rollout 48bb681b\n  1 of 3 machines\nfailed after 1m5s\n";

Deno.test("shown output may differ in times, IDs, line breaks and marked omissions", () => {
  const shown = "09:30:00 rollout\n  0a1b2c3d\n…\nfailed after 40s";
  strictEqual(findUnprinted(shown, PRINTED), undefined);
});

Deno.test("shown output may not differ in words, counts, order or unmarked omissions", () => {
  strictEqual(findUnprinted("Plan: … passed", PRINTED), "passed");
  strictEqual(findUnprinted("2 of 3 machines", PRINTED), "2 of 3 machines");
  strictEqual(findUnprinted("failed … Plan:", PRINTED), "Plan:");
  strictEqual(findUnprinted("Plan:\nfailed", PRINTED), "Plan: failed");
});

Deno.test("every output block follows a block that runs in the lab", () => {
  const unchecked = readPages().flatMap(({ blocks }) =>
    blocks.filter((block, index) => {
      const previous = blocks[index - 1];
      return isOutput(block) && !(previous && isRunnable(previous));
    })
  );
  deepStrictEqual(unchecked.map(({ location }) => location), []);
});
