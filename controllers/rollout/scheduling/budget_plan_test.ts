// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { BudgetFacts, Candidate } from "./budget_plan.ts";
import { candidate, decide, summary } from "./testing_budget.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";

const UNCORDON_FAILS = { step: Step.UNCORDON, cordon: "stuck" } as const;
const HOLDS_A = decide([candidate("a")]);
const READY = { step: Step.READY };
const FAILING = { objectChecks: { failure: "ceph is degraded" } };
const UNLIMITED = { limit: Infinity };
const PLANE = { isControlPlane: true, limit: 2 };
const PATCHED_PLANE = { isControlPlane: true, purpose: Purpose.CONFIG };
const BROKEN = { isBroken: true };

const REMOVAL = { purpose: Purpose.REMOVAL };
const FAILED_JOB = { jobs: [{ name: "ceph", round: "1", isPassed: false, failure: "degraded" }] };
const BLOCKED = { step: Step.DRAIN, drainBlocker: RemovalReason.DrainBlockedByPDB("db") };

const CASES: Readonly<Record<string, readonly [Candidate[], Partial<BudgetFacts>, string]>> = {
  "admits one machine, whatever the operations": [
    [candidate("a", { sinceMs: 1 }), candidate("b", { purpose: Purpose.REMOVAL })],
    {},
    "b a:WaitingForDisruptionBudget",
  ],
  "admits all without a budget": [
    [candidate("a", UNLIMITED), candidate("b", UNLIMITED)],
    { down: ["c"], hasUnobserved: true },
    "a b",
  ],
  "keeps a slot until the uncordon": [
    [candidate("a", { step: Step.UNCORDON }), candidate("b")],
    { current: HOLDS_A },
    "a b:WaitingForDisruptionBudget",
  ],
  "ends a slot whose uncordon keeps failing": [
    [candidate("a", { step: Step.UNCORDON }), candidate("b")],
    { current: HOLDS_A, nowMs: 121_000 },
    "b",
  ],
  "counts a cordon that has outlasted its slot": [
    [candidate("a", UNCORDON_FAILS), candidate("b")],
    { current: HOLDS_A, nowMs: 121_000 },
    "b:DisruptionBudgetExhausted",
  ],
  "counts the cordon of a machine whose next operation is queued": [
    [candidate("a", { cordon: "kept", sinceMs: 1 }), candidate("b")],
    {},
    "a b:DisruptionBudgetExhausted",
  ],
  "admits a control plane, whose change may repair the API, despite a failing uncordon": [
    [candidate("a", UNCORDON_FAILS), candidate("b", PATCHED_PLANE)],
    { current: HOLDS_A, nowMs: 121_000 },
    "b",
  ],
  "admits the rollback of a control plane's Talos despite a failing uncordon": [
    [candidate("a", UNCORDON_FAILS), candidate("b", { isControlPlane: true, skipsJobs: true })],
    { current: HOLDS_A, nowMs: 121_000 },
    "b",
  ],
  "holds the Talos upgrade of a control plane for a failing uncordon": [
    [candidate("a", UNCORDON_FAILS), candidate("b", { isControlPlane: true })],
    { current: HOLDS_A, nowMs: 121_000 },
    "b:DisruptionBudgetExhausted",
  ],
  "lets a control plane wait for an uncordon that has only just failed": [
    [candidate("a", UNCORDON_FAILS), candidate("b", PATCHED_PLANE)],
    {},
    "b:DisruptionBudgetExhausted",
  ],
  "lets cordoned machines without slots take turns": [
    [candidate("a", { cordon: "kept" }), candidate("b", { cordon: "kept" })],
    {},
    "a b:WaitingForDisruptionBudget",
  ],
  "stops no machine with a slot for a cordoned one that waits for it": [
    [candidate("a", { step: Step.DRAIN }), candidate("b", { cordon: "kept" })],
    { current: HOLDS_A },
    "a b:WaitingForDisruptionBudget",
  ],
  "counts a machine that is down": [
    [candidate("a")],
    { down: ["c"] },
    "a:DisruptionBudgetExhausted",
  ],
  "asks for the uncordon of a control plane that is drained on request": [
    [candidate("a", { ...PLANE, ...READY, purpose: Purpose.DRAIN }), candidate("b", PLANE)],
    { current: HOLDS_A },
    "a b:DisruptionBudgetExhausted",
  ],
  "lets a machine that has recovered since its admission wait for an earlier one": [
    [candidate("a", { step: Step.DRAIN }), candidate("c", { step: Step.INSPECT })],
    { current: decide([candidate("a"), candidate("c", BROKEN)], { current: HOLDS_A }) },
    "a c c:WaitingForDisruptionBudget",
  ],
  "lets the earlier machine go on if a drained removal has recovered": [
    [candidate("a"), candidate("c", { ...REMOVAL, ...READY })],
    {
      current: decide([candidate("a"), candidate("c", BROKEN)], {
        current: HOLDS_A,
      }),
    },
    "a c",
  ],
  "does not count a locked machine that is down": [
    [candidate("a", READY), candidate("b")],
    { current: HOLDS_A, excused: ["a"] },
    "a b",
  ],
  "waits for the machines after a restart": [
    [candidate("a")],
    { hasUnobserved: true },
    "a:WaitingForReconnect",
  ],
  "stops a drain when another machine fails": [
    [candidate("a", { step: Step.DRAIN })],
    { current: HOLDS_A, down: ["c"] },
    "a a:DisruptionBudgetExhausted",
  ],
  "lets a fix reach a broken machine despite a drain, the budget and the checks": [
    [candidate("a", { step: Step.DRAIN }), candidate("c", BROKEN)],
    { current: HOLDS_A, down: ["c", "d"], ...FAILING },
    "a c a:DisruptionBudgetExhausted",
  ],
  "does not wipe a broken machine while another is down": [
    [candidate("c", { ...BROKEN, purpose: Purpose.REMOVAL })],
    { down: ["d"] },
    "c:DisruptionBudgetExhausted",
  ],
  "holds a locked machine, even a broken one without a budget": [
    [candidate("a", { ...BROKEN, ...UNLIMITED, holds: { lock: RolloutReason.MachineLocked() } })],
    { nowMs: 30_000 },
    "a:MachineLocked:yields",
  ],
  "runs the Jobs again for the removal of a drained machine": [
    [candidate("a", REMOVAL)],
    { current: HOLDS_A, ...FAILED_JOB },
    "a a:HealthCheckFailed",
  ],
  "leaves the conditions to the data check for such a removal": [[candidate("a", REMOVAL)], {
    current: HOLDS_A,
    ...FAILING,
  }, "a"],
  "runs the Jobs for the removal of a broken machine": [
    [candidate("a", { ...REMOVAL, ...BROKEN })],
    FAILED_JOB,
    "a:HealthCheckFailed",
  ],
  "keeps to the delete strategy of each set": [
    ["a", "b", "c"].map((id) =>
      candidate(id, {
        ...REMOVAL,
        ...UNLIMITED,
        leaving: { set: id === "c" ? "y" : "x", limit: 1 },
      })
    ),
    {},
    "a c b:WaitingForDisruptionBudget",
  ],
  "takes the rollout slot from a blocked drain for a fix": [
    [candidate("a", { ...BLOCKED, slotWantedBy: "fix" })],
    { current: HOLDS_A, nowMs: 30_000 },
    "a a:DrainBlockedByPDB:yields",
  ],
  "gives a blocked drain some time first": [[candidate("a", { ...BLOCKED, slotWantedBy: "fix" })], {
    current: HOLDS_A,
  }, "a"],
  "keeps a blocked drain going if the others would reboot too": [
    [candidate("a", { ...BLOCKED, slotWantedBy: "patch" })],
    { current: HOLDS_A, nowMs: 30_000 },
    "a",
  ],
  "fixes broken workers in turn": [
    [candidate("c", BROKEN), candidate("d", BROKEN)],
    { down: ["c", "d"] },
    "c d:WaitingForDisruptionBudget",
  ],
  "does not keep a fix waiting for a machine that stays down": [
    [candidate("a", READY), candidate("c", BROKEN)],
    { current: HOLDS_A, down: ["a", "c"], nowMs: 601_000 },
    "a c",
  ],
  "counts an operation that an earlier release has started": [
    [candidate("a"), candidate("b", { hasStarted: true, sinceMs: 1 })],
    {},
    "b a:WaitingForDisruptionBudget",
  ],
  "takes down one failure domain at a time": [
    ["a", "b", "c", "d"].map((machine) => candidate(machine, UNLIMITED)),
    { domains: new Map([["a", "east"], ["b", "west"], ["c", "east"]]) },
    "a c b:WaitingForDisruptionBudget d:WaitingForDisruptionBudget",
  ],
  "admits one control plane at a time": [
    [candidate("a", PLANE), candidate("b", PLANE)],
    {},
    "a b:WaitingForDisruptionBudget",
  ],
  "admits nothing while a check fails": [[candidate("a")], FAILING, "a:UpgradeCheckFailed"],
  "admits nothing before the checks have run": [
    [candidate("a")],
    { objectChecks: "due" },
    "a:WaitingForHealthChecks",
  ],
  "takes the rollout slot from a machine that waits for one whose fix needs it": [
    [candidate("a", { slotWantedBy: "fix" })],
    { down: ["c"], nowMs: 30_000 },
    "a:DisruptionBudgetExhausted:yields",
  ],
  "starts nothing after the window has closed": [
    [candidate("a", { holds: { window: RolloutReason.OutsideMaintenanceWindow(undefined) } })],
    {},
    "a:OutsideMaintenanceWindow",
  ],
};

for (const [name, [candidates, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`assignBudgetSlots() ${name}`, () =>
    strictEqual(summary(decide(candidates, facts)), expected));
}

Deno.test("assignBudgetSlots() needs a new run of the Jobs for each machine", () => {
  const jobs = (
    round: string | undefined,
  ) => [{ name: "ceph", round, isPassed: true, failure: "" }];
  const asked = decide([candidate("a"), candidate("b")], { jobs: jobs("old") });
  match(asked.waits[0]?.reason ?? "", /"ceph" is running/);
  const passed = { jobs: jobs(asked.checkRound), nowMs: 2 };
  const first = decide([candidate("a"), candidate("b")], { ...passed, current: asked });
  deepStrictEqual([summary(first), first.checkRound], [
    "a b:WaitingForDisruptionBudget",
    undefined,
  ]);
  const second = decide([candidate("b")], { ...passed, current: first });
  strictEqual(summary(second), "b:WaitingForHealthChecks");
  notStrictEqual(second.checkRound, asked.checkRound);
});

Deno.test("assignBudgetSlots() lets a fix pass a failing check only to the machine that was down last", () => {
  const back = decide([], { ...FAILING, current: HOLDS_A });
  const fix = { purpose: Purpose.CONFIG, disruption: "next" };
  const after = (candidates: Candidate[], nowMs = 2, current = back) =>
    summary(decide(candidates, { ...FAILING, current, nowMs }));
  strictEqual(after([candidate("b", fix), candidate("a", fix)]), "a b:HealthCheckFailed");
  strictEqual(after([candidate("a", { ...fix, purpose: Purpose.REMOVAL })]), "a:HealthCheckFailed");
  strictEqual(after([candidate("a", fix)], 7_200_000), "a:HealthCheckFailed");
  ok(!decide([candidate("b")], { objectChecks: "passed", current: back }).lastMachine);
});

Deno.test("a wait says whether it is far back in the queue, and whether it may last", () => {
  const queue = [..."abcde"].map((machine) => candidate(machine));
  const paused = candidate("f", { holds: { lock: RolloutReason.ClusterLocked() } });
  deepStrictEqual(
    decide([...queue, paused]).waits.map(({ isFarBack, mayLast }) => [isFarBack, mayLast]),
    [[false, false], [false, false], [false, false], [true, false], [false, true]],
  );
});
