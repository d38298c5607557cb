// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { messageOf } from "../../../lib/base/reason.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineSlotSchema, SlotWait } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { planSlots, withWaveReleased } from "./slot_plan.ts";
import type { SlotFacts, SlotMember } from "./slot_queue.ts";
import type { Finding } from "../../safety/evidence/checks.ts";

function member(id: string, state: Partial<SlotMember> = {}): SlotMember {
  return {
    id,
    slotRequest: undefined,
    returned: undefined,
    isSkipped: false,
    isConnected: true,
    isLeaving: false,
    ...state,
  };
}

function held(...machines: readonly string[]) {
  return machines.map((machine) =>
    create(MachineSlotSchema, { machine, wasWell: true, number: 7n })
  );
}

const FACTS: SlotFacts = {
  members: [],
  current: { slots: [], reason: "", lastNumber: 7n },
  limit: 1,
  etcd: undefined,
  nowMs: 0,
};

const ETCD = [{ machineId: "a", address: "fdae::2", boot: "boot-1" }];

function planned(facts: Partial<SlotFacts>) {
  const plan = planSlots({ ...FACTS, ...facts });
  if (plan.kind !== "write") throw new Error(`The plan is to ${plan.kind}`);
  return {
    holders: (plan.spec.slots ?? []).map(({ machine }) => machine),
    reason: plan.spec.reason,
    asks: plan.action?.kind,
    retryAfterMs: plan.retryAfterMs,
  };
}

const WANTS = { slotRequest: SlotRequest.HEALTHY } as const;
const BACK = { returned: 7n } as const;
const GONE = { isSkipped: true, isConnected: false } as const;

/** Each case: the slot holders, the machines' states, the limit, and the expected slot holders. */
const CASES:
  readonly (readonly [string, readonly string[], readonly SlotMember[], number, string])[] = [
    ["nobody wants anything", [], [member("a"), member("b")], 1, ""],
    ["one of two", [], [member("a", WANTS), member("b", WANTS)], 1, "a"],
    ["as many as may", [], [member("a", WANTS), member("b", WANTS), member("c", WANTS)], 2, "a b"],
    ["all", [], [member("a", WANTS), member("b", WANTS)], Number.POSITIVE_INFINITY, "a b"],
    [
      "an unhealthy machine first",
      [],
      [member("a", WANTS), member("b", { slotRequest: SlotRequest.UNHEALTHY })],
      1,
      "b",
    ],
    ["the next waits", ["a"], [member("a"), member("b", WANTS)], 1, "a"],
    ["a slot that is back", ["a"], [member("a", BACK), member("b", WANTS)], 1, ""],
    ["an older slot back", ["a"], [member("a", { returned: 6n }), member("b", WANTS)], 1, "a"],
    ["a machine that is no more", ["x"], [member("b", WANTS)], 1, ""],
    ["one that is gone holds nobody up", ["a"], [member("a", GONE), member("b", WANTS)], 1, "a b"],
  ];

for (const [what, holders, members, limit, expected] of CASES) {
  Deno.test(`planSlots() with ${what}`, () => {
    const current = { slots: held(...holders), reason: "", lastNumber: 7n };
    strictEqual(planned({ members, limit, current }).holders.join(" "), expected);
  });
}

Deno.test("planSlots() requeues at once after it released a slot", () => {
  const current = { slots: held("a"), reason: "", lastNumber: 7n };
  strictEqual(planned({ members: [member("a", BACK)], current }).retryAfterMs, 0);
});

Deno.test("planSlots() names the machines that the others wait for", () => {
  const members = [member("a"), member("b", WANTS)];
  match(
    planned({ members, current: { slots: held("a"), reason: "", lastNumber: 7n } }).reason ?? "",
    /: a must finish first$/,
  );
});

Deno.test("planSlots() checks etcd before and after a control plane is changed", () => {
  const wanting = { members: [member("a", WANTS)], etcd: ETCD };
  deepStrictEqual(planned(wanting).asks, "leaves");
  const current = { slots: held("a"), reason: "", lastNumber: 7n };
  strictEqual(planned({ members: [member("a", BACK)], etcd: ETCD, current }).asks, "returned");
  // A machine that is off cannot be checked. The quorum is checked for the next machine anyway.
  const off = [member("a", { ...BACK, isConnected: false })];
  strictEqual(planned({ members: off, etcd: ETCD, current }).asks, undefined);
});

Deno.test("planSlots() changes no control plane while another is leaving", () => {
  const members = [member("a", { isLeaving: true }), member("b", WANTS)];
  deepStrictEqual(planned({ members, etcd: ETCD }).holders, []);
});

Deno.test("planSlots() never reuses a slot number", () => {
  const plan = planSlots({ ...FACTS, members: [member("a", { ...WANTS, ...BACK })] });
  const spec = plan.kind === "write" ? plan.spec : undefined;
  deepStrictEqual([spec?.slots?.map(({ number }) => number), spec?.lastNumber], [[8n], 8n]);
});

Deno.test("planSlots() releases slots during a hold, and assigns none", () => {
  const hold = {
    kind: "pause",
    blocker: RolloutReason.ClusterPaused(undefined, ""),
    reason: "the cluster is paused",
    untilMs: undefined,
    retryAfterMs: 9,
  } as const;
  const members = [member("a", { ...BACK, hold }), member("b", { ...WANTS, hold })];
  const current = { ...FACTS.current, slots: held("a") };
  deepStrictEqual(planned({ members, current }).holders, []);
  deepStrictEqual(planned({ members }), {
    holders: [],
    reason: "the cluster is paused",
    asks: undefined,
    retryAfterMs: 9,
  });
});

Deno.test("planSlots() assigns no slot while a control plane stays down", () => {
  const { message: reason, code: reasonCode } = RolloutReason.WaitingForRolloutSlot(["a"]);
  const current = { ...FACTS.current, slots: held("a"), changed: [], reason, reasonCode };
  const members = [member("a"), member("b", WANTS)];
  const plan = planSlots({ ...FACTS, members, current, etcd: ETCD, nowMs: 1e10 });
  deepStrictEqual(plan.kind === "write" && plan.spec, {
    ...current,
    reasonSubjects: ["machine/a"],
    wait: SlotWait.TURN,
    reboots: [],
    rebooted: [],
    stoppedSlots: {},
  });
  match(
    messageOf(plan.kind === "write" ? plan.waiting : undefined),
    /a must finish/,
  );
});

const NO_KUBELET: Finding = { check: "kubelet", message: "kubelet is not running" };
const NO_API: Finding = { check: "kube-apiserver-readyz", message: "kube-apiserver fails" };
const NO_ETCD: Finding = { check: "etcd", message: "etcd has no leader" };

/** Machine `a` passed the health gate in this rollout, and has failed since. */
function afterRegression(finding: Finding, slots = held()): Partial<SlotFacts> {
  return {
    current: { ...FACTS.current, slots, changed: held("a") },
    regressions: [{ machine: "a", change: "the patch", findings: [finding] }],
  };
}

Deno.test("planSlots() stops when a changed machine has become unhealthy, and says why", () => {
  const members = [
    member("a"),
    member("b", WANTS),
    member("c", { slotRequest: SlotRequest.UNHEALTHY }),
  ];
  const { holders, reason } = planned({ ...afterRegression(NO_KUBELET), members, limit: 3 });
  deepStrictEqual(holders, []);
  match(reason ?? "", /stopped: a is unhealthy after the patch: kubelet is not running/);
});

Deno.test("planSlots() lets a stopped rollout fix a worker that has never been ready", () => {
  const holdersOf = (state: Partial<SlotMember>) => {
    const members = [member("a"), member("c", { slotRequest: SlotRequest.UNHEALTHY, ...state })];
    return planned({ ...afterRegression(NO_KUBELET), members, limit: 3 }).holders.length;
  };
  const states = [{ isBroken: true, isNew: true }, { isBroken: true }, { isNew: true }];
  deepStrictEqual(states.map(holdersOf), [1, 0, 0]);
  const members = [member("a"), member("c", { ...WANTS, isBroken: true, isNew: true })];
  const current = { ...FACTS.current, slots: held("a") };
  strictEqual(planned({ ...afterRegression(NO_KUBELET), members, current }).holders.length, 2);
});

Deno.test("planSlots() gives the next change only to the broken machine, and tolerates nothing", () => {
  const { spec } = planSlots({
    ...FACTS,
    ...afterRegression(NO_KUBELET),
    members: [member("b", WANTS), member("a", WANTS)],
    baselines: new Map([["a", [NO_KUBELET]], ["b", []]]),
    limit: 2,
  });
  deepStrictEqual(spec.slots?.map((s) => [s.machine, s.tolerated, s.wasWell]), [["a", [], true]]);
});

Deno.test("planSlots() tolerates nothing new if the baseline of a changed machine is unknown", () => {
  const { spec } = planSlots({
    ...FACTS,
    ...afterRegression(NO_KUBELET),
    members: [member("a", { slotRequest: SlotRequest.UNHEALTHY })],
    baselines: new Map([["a", [{ check: "talos-api", message: "the call timed out" }]]]),
  });
  deepStrictEqual(spec.slots?.map((s) => [s.tolerated, s.wasWell]), [[[], true]]);
});

Deno.test("planSlots() tolerates the checks that a machine failed before the rollout", () => {
  const baselines = new Map([["a", [NO_KUBELET]]]);
  const { spec } = planSlots({ ...FACTS, members: [member("a", WANTS)], baselines });
  deepStrictEqual(spec.slots?.map(({ tolerated }) => tolerated), [["kubelet"]]);
  // If a starting kubelet were tolerated, a change that breaks the kubelet would pass.
  deepStrictEqual(
    planned({ members: [member("a", WANTS)], baselines, unsettled: ["a"] }).holders,
    [],
  );
});

Deno.test("planSlots() bypasses a stuck slot only for a machine that is down", () => {
  const holdersAfter = (finding: Finding, etcd?: typeof ETCD, isBroken = true) => {
    const members = [member("a", { ...WANTS, isBroken }), member("b")];
    return planned({ ...afterRegression(finding, held("b")), members, etcd }).holders;
  };
  deepStrictEqual(holdersAfter(NO_KUBELET, undefined, false), ["b"]);
  deepStrictEqual(holdersAfter(NO_KUBELET), ["b", "a"]);
  deepStrictEqual(holdersAfter({ check: "node", message: "the API is down" }), ["b"]);
  deepStrictEqual(holdersAfter(NO_ETCD, ETCD), ["b", "a"]);
  deepStrictEqual(holdersAfter(NO_API, ETCD), ["b"]);
});

Deno.test("planSlots() changes broken control planes first, and spares the last API server", () => {
  const baselines = new Map([["a", []], ["b", [NO_API]], ["c", [NO_API]]]);
  const all = [..."abc"].map((id) => member(id, WANTS));
  deepStrictEqual(planned({ members: all, baselines, etcd: ETCD }).holders, ["b"]);
  const members = [member("a", WANTS), member("b"), member("c")];
  const { holders, reason } = planned({ members, baselines, etcd: ETCD });
  deepStrictEqual(holders, []);
  match(reason ?? "", /a runs the only healthy API server/);
});

Deno.test("planSlots() remembers the changed machines until the rollout has ended", () => {
  const members = [member("a", BACK)];
  const changedAfter = (current: Partial<SlotFacts["current"]>, isOngoing = false) =>
    planSlots({ ...FACTS, members, current: { ...FACTS.current, ...current }, isOngoing }).spec
      .changed;
  deepStrictEqual(changedAfter({ slots: held("a") }), held("a"));
  deepStrictEqual(changedAfter({ changed: held("a") }, true), held("a"));
  deepStrictEqual(changedAfter({ changed: held("a") }), []);
});

Deno.test("planSlots() reports a component that may be restarting as progress", () => {
  const members = [member("a"), member("b", WANTS)];
  const severityOf = (facts: Partial<SlotFacts>) => {
    const { spec, waiting } = planSlots({ ...FACTS, members, ...facts });
    strictEqual(spec.slots?.some(({ machine }) => machine === "b"), false);
    return waiting?.severity;
  };
  const regression = { machine: "a", change: "the patch", findings: [NO_API] };
  const holding = { ...FACTS.current, slots: held("a") };
  strictEqual(severityOf({ current: holding, regressions: [regression] }), "progress");
  const current = { ...FACTS.current, changed: held("a") };
  const regressions = [{ ...regression, isRecent: true }];
  strictEqual(severityOf({ current, regressions }), "progress");
  strictEqual(severityOf({ current, regressions: [regression] }), "blocked");
  const stopped = { ...current, wait: SlotWait.STOPPED };
  strictEqual(severityOf({ current: stopped, regressions }), "blocked");
  const lastApiServer = { etcd: ETCD, baselines: new Map([["a", [NO_API]], ["b", []]]) };
  strictEqual(severityOf({ ...lastApiServer, unsettled: ["a"] }), "progress");
  strictEqual(severityOf(lastApiServer), "blocked");
});

Deno.test("a change waits for a requested reboot, unless it may be a fix", () => {
  const plan = (a: Partial<SlotMember>, b: Partial<SlotMember> = {}) =>
    planned({
      etcd: ETCD,
      members: [member("a", { ...WANTS, ...a }), member("b", b)],
      current: { ...FACTS.current, reboots: ["b"] },
      reboots: [{ id: "b" }],
    });
  deepStrictEqual(plan({}).holders, []);
  match(plan({}).reason ?? "", /b must finish first/);
  deepStrictEqual(plan({ slotRequest: SlotRequest.UNHEALTHY }).holders, []);
  deepStrictEqual(plan({ isBroken: true }).holders, ["a"]);
  deepStrictEqual(plan({}, WANTS).holders, ["b"]);
});

const holding = (slots: string, reboots = "") => ({
  current: { ...FACTS.current, slots: held(...slots), reboots: [...reboots] },
});
const PATCHED = { members: [member("a", WANTS)] };
const PAUSE = {
  kind: "pause",
  blocker: RolloutReason.ClusterLocked(),
  untilMs: 1,
  retryAfterMs: 1,
} as const;

/** Who has a slot after `c` and then `b` have requested a reboot. */
const REBOOT_CASES: Readonly<Record<string, readonly [Partial<SlotFacts>, string]>> = {
  "go to the oldest request": [{}, "c"],
  "have their own limit": [{ rebootLimit: 2 }, "bc"],
  "are kept": [holding("", "b"), "b"],
  "end with their request": [holding("", "a"), ""],
  "wait for a change, even if that waits for the budget": [
    { ...holding("a"), members: [member("a", { isWaiting: true })] },
    "",
  ],
  "go at once to a machine that is being changed": [holding("b"), "b"],
  "go at once to a broken machine": [
    { ...holding("a"), reboots: [{ id: "c" }, { id: "b", isBroken: true }] },
    "b",
  ],
  "follow the changes in the queue": [PATCHED, ""],
  "pass the changes that a pause holds": [
    { members: [member("a", { ...WANTS, hold: PAUSE })] },
    "c",
  ],
  "stop while a rebooted machine is unhealthy": [
    { failedReboots: [{ machine: "a", change: "", findings: [] }] },
    "",
  ],
  "are taken back then, unless the drain has begun": [{
    ...holding("", "bc"),
    members: [member("b"), member("c", { isUnstarted: true })],
    failedReboots: [{ machine: "a", change: "", findings: [] }],
  }, "b"],
  "still go to that machine": [
    { failedReboots: [{ machine: "b", change: "", findings: [] }] },
    "b",
  ],
  "pass a stopped rollout": [
    { ...PATCHED, regressions: [{ machine: "b", change: "", findings: [] }] },
    "c",
  ],
};

for (const [name, [facts, expected]] of Object.entries(REBOOT_CASES)) {
  Deno.test(`the slots of requested reboots ${name}`, () => {
    const members = [..."abc"].map((id) => member(id));
    const plan = planSlots({ ...FACTS, members, reboots: [{ id: "c" }, { id: "b" }], ...facts });
    strictEqual(plan.spec.reboots?.join(""), expected);
    strictEqual(typeof plan.retryAfterMs, "number");
  });
}

Deno.test("a wave that goes on releases and assigns slots in one plan, and its end is polled", () => {
  const slotOf = (machine: string, number: bigint, size: number, afterNumber: bigint) =>
    create(MachineSlotSchema, {
      ...{ machine, number, wasWell: true },
      wave: { change: "label", configVersion: "2", size, afterNumber },
    });
  const changed = [slotOf("a", 1n, 1, 0n), slotOf("b", 2n, 2, 1n)];
  const slots = [slotOf("c", 3n, 3, 2n), slotOf("d", 4n, 3, 2n)];
  const done = { isUpToDate: true, configVersion: "2" };
  const waits = { ...WANTS, findChange: () => ({ key: "label", isInert: true }) };
  const plan = (d: Partial<SlotMember>, nowMs: number, lastWaits = waits) =>
    planned(withWaveReleased({
      ...FACTS,
      members: [
        ...["a", "b"].map((id) => member(id, done)),
        member("c", { ...done, returned: 3n }),
        member("d", d),
        ...["e", "f"].map((id) => member(id, lastWaits)),
      ],
      current: { slots, changed, reason: "", lastNumber: 4n },
      nowMs,
    }));
  deepStrictEqual(plan({}, 11_000).holders, ["d", "e"]);
  const other = { ...WANTS, findChange: () => ({ key: "other", isInert: true }) };
  const [ending, late] = [plan({}, 11_000, other), plan({}, 20_000)];
  deepStrictEqual([ending.holders, ending.retryAfterMs], [["d"], 500]);
  deepStrictEqual([late.holders, late.retryAfterMs], [["d"], 5_000]);
  // The next wave starts only after the end of this one is stored.
  deepStrictEqual(plan({ ...done, returned: 4n }, 11_000).holders, []);
});

Deno.test("a patch does not tolerate a fault that has stopped the Talos upgrade of other sets", () => {
  const changed = [create(MachineSlotSchema, { machine: "a", purpose: "upgrade", baseline: {} })];
  const { baseline } = create(MachineSlotSchema, { baseline: { faults: ["pods/cni"] } });
  const { spec } = planSlots({
    ...FACTS,
    members: [member("a", WANTS)],
    current: { ...FACTS.current, changed },
    outcomes: new Map([["a", baseline]]),
  });
  deepStrictEqual(spec.slots?.[0]?.baseline?.faults, []);
});
