// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { findRolloutBypasses } from "./check_rollout.ts";

const CASES = [
  ["lifecycle/a.ts", "rollout/observer/verdict.ts", true],
  ["lifecycle/a.ts", "rollout/scheduling/slot_plan.ts", false],
  ["lifecycle/a.ts", "safety/evidence/flapping.ts", false],
  ["lifecycle/a_test.ts", "rollout/scheduler.ts", true],
  ["rollout/disruption/a.ts", "rollout/gate/assessment.ts", false],
  ["rollout/verification/a.ts", "rollout/observer/recheck.ts", false],
  ["rollout/scheduling/a.ts", "rollout/observer/recheck.ts", true],
] as const;

Deno.test("a second gate or recheck is refused, and the rollout's interface is not", () => {
  for (const [from, to, isAllowed] of CASES) {
    const edge = {
      from: `controllers/${from}`,
      to: `controllers/${to}`,
      kind: "dynamic",
      line: 1,
    } as const;
    strictEqual(findRolloutBypasses([edge]).length === 0, isAllowed, `${from} imports ${to}`);
  }
});
