// SPDX-License-Identifier: AGPL-3.0-or-later

// What a machine may do once it has a slot, and what the budget remembers between decisions.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { BudgetFacts, Candidate } from "./budget_plan.ts";
import { candidate, decide, decideAll, summary } from "./testing_budget.ts";
import { SUSPECT_MS, YIELD_MS } from "../../safety/timers.ts";

const WAITS = "WaitingForDisruptionBudget";
const FULL = "DisruptionBudgetExhausted";
const [DRAIN, READY] = [{ step: Step.DRAIN }, { step: Step.READY }];
const [REMOVAL, REBOOT] = [{ purpose: Purpose.REMOVAL }, { purpose: Purpose.REBOOT }];
const BROKEN = { isBroken: true };
const FREE = { limit: Infinity };
const PLANE = { isControlPlane: true, limit: 3 };
const FREE_PLANE = { ...PLANE, ...FREE };
const CLOSED = { holds: { window: RolloutReason.OutsideMaintenanceWindow(undefined) } };
const FAILING = { objectChecks: { failure: "ceph is degraded" } };
const JOB = { name: "ceph", round: "1", isPassed: false, failure: "degraded" };
const FAILED_JOB = { jobs: [JOB] };
const WANTED = { slotWantedBy: "patch" } as const;
const LATER = { nowMs: YIELD_MS };

/** The facts after these candidates were admitted. */
function admitted(...candidates: Candidate[]): Partial<BudgetFacts> {
  return { current: decide(candidates.map((each) => ({ ...each, hasStarted: true }))) };
}

const A = admitted(candidate("a"));
const DRAINED = { purpose: Purpose.DRAIN };
const ROLLING = { ...REMOVAL, leaving: { set: "s", limit: 1 } };

const CASES: Readonly<Record<string, readonly [Candidate[], Partial<BudgetFacts>, string]>> = {
  "continues a drain after the window has closed and the checks fail": [
    [candidate("a", { ...DRAIN, ...CLOSED })],
    { ...A, ...FAILED_JOB },
    "a",
  ],
  "stops a drain for a machine that has failed while its later slot was unused": [
    [candidate("a", DRAIN), candidate("b", { ...DRAIN, sinceMs: 1 })],
    { ...admitted(candidate("a"), candidate("b", DRAINED)), down: ["b"] },
    `a b a:${WAITS} b:${WAITS}`,
  ],
  "continues a drain beside a later slot whose node a restore has found cordoned": [
    [candidate("a", DRAIN), candidate("b", { ...DRAIN, sinceMs: 1 })],
    { ...admitted(candidate("a"), candidate("b", DRAINED)), down: ["b"], failed: [] },
    `a b b:${WAITS}`,
  ],
  "continues the drain of a removal although the Jobs fail": [
    [candidate("a", { ...DRAIN, ...REMOVAL })],
    { ...admitted(candidate("a", REMOVAL)), ...FAILED_JOB },
    "a",
  ],
  "removes a drained machine before one that waits for its share of the budget": [
    [candidate("a", ROLLING), candidate("b", { ...ROLLING, sinceMs: 1 })],
    admitted(candidate("b", DRAINED)),
    `b a:${FULL}`,
  ],
  "applies the delete strategy to machines that are drained already": [
    [candidate("a", { ...ROLLING, ...FREE }), candidate("b", { ...ROLLING, ...FREE })],
    admitted(candidate("a", DRAINED), candidate("b", DRAINED)),
    `a b b:${WAITS}`,
  ],
  "does not let a drained machine wait for a removal that waits for it": [
    [candidate("a", ROLLING), candidate("b", { ...ROLLING, ...DRAIN })],
    admitted(candidate("a", DRAINED), candidate("b", REMOVAL)),
    `a b b:${WAITS}`,
  ],
  "continues two removals, although the delete strategy has become stricter": [
    ["a", "b"].map((id) => candidate(id, { ...ROLLING, ...FREE, ...DRAIN })),
    admitted(candidate("a", REMOVAL), candidate("b", REMOVAL)),
    "a b",
  ],
  "applies the delete strategy to each machine set separately": [
    ["a", "b"].map((set) => candidate(set, { ...REMOVAL, ...FREE, leaving: { set, limit: 1 } })),
    {},
    "a b",
  ],
  "keeps no budget for a requested reboot without a rollout slot, and lists it last": [
    [
      candidate("a", { ...REBOOT, holds: { turn: RolloutReason.WaitingForRolloutSlot() } }),
      candidate("b"),
      candidate("c"),
    ],
    A,
    `b c:${WAITS} a:WaitingForRolloutSlot`,
  ],
  "holds no operation that has started": [[candidate("a", { hasStarted: true, ...CLOSED })], {
    down: ["c"],
    ...FAILING,
  }, "a"],
  "does not count a machine against itself": [[candidate("a")], { down: ["a"] }, "a"],
  "prefers a broken machine": [
    [candidate("a"), candidate("b", { ...BROKEN, sinceMs: 1 })],
    {},
    `b a:${WAITS}`,
  ],
  "runs no Jobs for the fix of a broken machine": [[candidate("a", BROKEN)], FAILED_JOB, "a"],
  "leaves the conditions to the data check for a broken machine's removal": [
    [candidate("a", { ...BROKEN, ...REMOVAL })],
    FAILING,
    "a",
  ],
  "runs no Jobs for a rollback": [[candidate("a", { skipsJobs: true })], FAILED_JOB, "a"],
  "ignores a Job's failure in an earlier round": [
    [candidate("a")],
    { ...FAILED_JOB, nowMs: 2 },
    "a:WaitingForHealthChecks",
  ],
  "waits for the machines after a restart if there are checks": [[candidate("a", FREE)], {
    objectChecks: "passed",
    hasUnobserved: true,
  }, "a:WaitingForReconnect"],
  "does not wait for them only because of a control plane": [[candidate("a", FREE_PLANE)], {
    hasUnobserved: true,
  }, "a"],
  "admits a worker beside a control plane": [
    [candidate("a", PLANE), candidate("b", { limit: 3 })],
    {},
    "a b",
  ],
  "admits a control plane beside a worker": [
    [candidate("a", { limit: 3 }), candidate("b", PLANE)],
    {},
    "a b",
  ],
  "leaves a control plane that is down to the quorum check": [
    [candidate("a", PLANE), candidate("b", PLANE)],
    { down: ["a"] },
    "a b",
  ],
  "leaves control planes without a budget to their slots": [
    [candidate("a", FREE_PLANE), candidate("b", FREE_PLANE)],
    {},
    "a b",
  ],
  "waits for a control plane's requested reboot also without a budget": [
    [candidate("a", { ...FREE_PLANE, ...REBOOT }), candidate("b", FREE_PLANE)],
    {},
    `a b:${WAITS}`,
  ],
  "lets two admitted machines finish, although the budget has shrunk": [
    [candidate("a", { ...DRAIN, ...PLANE, limit: 1 }), candidate("b", { ...READY, ...PLANE })],
    admitted(candidate("a"), candidate("b")),
    "a b",
  ],
  "calls the budget exhausted by a drain that only a user ends": [
    [candidate("a", { purpose: Purpose.DRAIN }), candidate("b")],
    {},
    `a b:${FULL}`,
  ],
  "does not put two machines without a failure domain into one": [
    [candidate("a", FREE), candidate("b", FREE)],
    { domains: new Map() },
    `a b:${WAITS}`,
  ],
  "lets a broken worker wait for a machine that is rebooting": [
    [candidate("a", READY), candidate("c", BROKEN)],
    A,
    `a c:${WAITS}`,
  ],
  "does not take the slot from a broken worker for that": [
    [candidate("a", READY), candidate("c", { ...BROKEN, ...DRAIN })],
    admitted(candidate("a"), candidate("c")),
    "a c",
  ],
  "does not let a broken control plane wait for that": [
    [candidate("a", READY), candidate("c", { ...BROKEN, ...PLANE, limit: 1 })],
    A,
    "a c",
  ],
  "takes the rollout slot from a blocked upgrade for a patch": [[candidate("a", WANTED)], {
    ...LATER,
    down: ["c"],
  }, `a:${FULL}:yields`],
  "does not if no patch waits": [[candidate("a")], { ...LATER, down: ["c"] }, `a:${FULL}`],
  "does not take it from another patch": [
    [candidate("a", { ...WANTED, purpose: Purpose.CONFIG })],
    {
      ...LATER,
      down: ["c"],
    },
    `a:${FULL}`,
  ],
  "does not take it from an upgrade that waits for its turn": [
    [candidate("a", READY), candidate("b", WANTED)],
    { ...A, ...LATER },
    `a b:${WAITS}`,
  ],
  "takes no rollout slot from a removal, which has none": [
    [candidate("a", { ...REMOVAL, slotWantedBy: "fix" })],
    { ...LATER, down: ["c"] },
    `a:${FULL}`,
  ],
};

for (const [name, [candidates, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`assignBudgetSlots() ${name}`, () =>
    strictEqual(summary(decide(candidates, facts)), expected));
}

Deno.test("a slot keeps its start, and follows the purpose of its drain", () => {
  const [slot] = decide([candidate("a", { ...DRAIN, ...REBOOT })], { ...A, nowMs: 9 }).grants;
  deepStrictEqual([slot?.purpose, instantMs(slot?.since)], [Purpose.REBOOT, 1]);
});

Deno.test("the machines that are down are named only while they exhaust the budget", () => {
  const pair = [candidate("a", { limit: 2 }), candidate("b", { limit: 2 })];
  deepStrictEqual(decide([candidate("a")], { down: ["c"] }).unavailable, ["c"]);
  deepStrictEqual(decide(pair, { down: ["c"] }).unavailable, []);
});

Deno.test("the checks run only for a machine that waits for nothing else", () => {
  const runs = (fields: Partial<Candidate>, facts: Partial<BudgetFacts>) => {
    const { spec, needsChecks } = decideAll([candidate("a", fields)], facts);
    return [needsChecks, spec.checkRound];
  };
  deepStrictEqual(runs({}, {}), [false, undefined]);
  deepStrictEqual(runs({}, { ...FAILED_JOB, down: ["c"] }), [false, undefined]);
  deepStrictEqual(runs({}, { ...FAILED_JOB, ...FAILING }), [true, undefined]);
  deepStrictEqual(runs({}, FAILED_JOB), [true, "1"]);
  match(decide([candidate("a")], FAILED_JOB).waits[0]?.reason ?? "", /"ceph" fails: degraded/);
});

Deno.test("a Job that passed before a machine came back runs again", () => {
  const current = { ...decide([candidate("a")]), checkRound: "1" };
  const jobs = [{ ...JOB, isPassed: true, failure: "" }];
  strictEqual(
    summary(decide([candidate("b")], { current, jobs, nowMs: 2 })),
    "b:WaitingForHealthChecks",
  );
});

Deno.test("the machine that was down last stays suspect while another waits for a failing check", () => {
  const current = decide([], { ...A, ...FAILING, nowMs: 0 });
  const untilMs = (candidates: Candidate[], nowMs: number) =>
    instantMs(decide(candidates, { ...FAILING, current, nowMs }).lastMachineUntil) - SUSPECT_MS;
  const lateMs = SUSPECT_MS - 1;
  deepStrictEqual([
    untilMs([candidate("b")], 5),
    untilMs([], lateMs),
    untilMs([candidate("b")], lateMs),
  ], [
    0,
    0,
    lateMs,
  ]);
  const again = [candidate("a", { disruption: "next" })];
  strictEqual(summary(decide(again, { ...FAILING, current })), "a");
  strictEqual(summary(decide(again, { objectChecks: "due", current })), "a:WaitingForHealthChecks");
  strictEqual(decide([], A).lastMachine, "");
  strictEqual(decide([], { ...FAILING, current, nowMs: SUSPECT_MS }).lastMachineUntil, undefined);
});

Deno.test("a slot forgets that its machine was broken only if it recovers before its fix", () => {
  const facts = admitted(candidate("a", BROKEN));
  const wasBroken = (fields: Partial<Candidate>) =>
    decide([candidate("a", fields)], facts).grants[0]?.wasBroken;
  deepStrictEqual([wasBroken({ ...DRAIN, ...BROKEN }), wasBroken(READY), wasBroken(DRAIN)], [
    true,
    true,
    false,
  ]);
});
