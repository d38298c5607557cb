// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  type MachineSlot,
  MachineSlotSchema,
  OutcomeBaselineSchema,
} from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Finding } from "../../safety/evidence/checks.ts";
import { planSlots } from "./slot_plan.ts";
import {
  apiDependents,
  busyMachines,
  candidatesOf,
  type SlotFacts,
  type SlotMember,
} from "./slot_queue.ts";

const PLANES = { etcd: [] };
const UNHEALTHY = { slotRequest: SlotRequest.UNHEALTHY };
const RETURNED = { returned: 0n, slotRequest: undefined };

/** A connected machine that requests a slot. */
function member(id: string, state: Partial<SlotMember> = {}): SlotMember {
  const flags = { isSkipped: false, isConnected: true, isLeaving: false };
  return { id, slotRequest: SlotRequest.HEALTHY, returned: undefined, ...flags, ...state };
}

function slot(machine: string, fields: Partial<MachineSlot> = {}): MachineSlot {
  return { ...create(MachineSlotSchema, { machine, wasWell: true }), ...fields };
}

function factsOf(
  members: SlotMember[],
  facts: Partial<SlotFacts> = {},
  stored: Partial<SlotFacts["current"]> = {},
): SlotFacts {
  const current = { slots: [], reason: "", lastNumber: 0n, ...stored };
  return { members, current, limit: 1, etcd: undefined, nowMs: 0, ...facts };
}

const plan = (...input: Parameters<typeof factsOf>) => planSlots(factsOf(...input));
const next = (...input: Parameters<typeof factsOf>) =>
  candidatesOf(factsOf(...input)).map(({ id }) => id).join("");
const names = (slots: readonly { machine?: string }[] = []) =>
  slots.map(({ machine }) => machine).join("");
const regressed = (machine: string) => ({ regressions: [{ machine, change: "", findings: [] }] });
const baseline = (nodeName: string) => create(OutcomeBaselineSchema, { nodeName });

function failing(checks: Record<string, Finding["check"][]>, isInconclusive = false) {
  const entries = Object.entries(checks).map(([id, all]) =>
    [id, all.map((check) => ({ check, message: "", isInconclusive }))] as const
  );
  return { baselines: new Map(entries) };
}

Deno.test("a leaving machine is busy only as a connected control plane that does not wait", () => {
  const members = [
    member("a"),
    member("b", { isConnected: false }),
    member("c", { isWaiting: true }),
  ]
    .map((each) => ({ ...each, isLeaving: true }));
  deepStrictEqual([busyMachines(factsOf(members, PLANES)), busyMachines(factsOf(members))], [
    ["a"],
    [],
  ]);
});

Deno.test("only the fix of a broken control plane passes the removal of another", () => {
  const leaving = member("b", { isLeaving: true, slotRequest: undefined });
  const broken = member("a", { isBroken: true });
  strictEqual(next([member("a", UNHEALTHY), leaving], PLANES), "");
  strictEqual(plan([broken, leaving], PLANES).action?.kind, "leaves");
  strictEqual(next([broken, leaving], PLANES, { slots: [slot("c")] }), "");
});

Deno.test("the strictest limit of the waiting and running operations applies", () => {
  const pair = [member("a"), member("b")];
  const limits = { limit: 2, upgradeLimit: 1 };
  strictEqual(next(pair, limits), "ab");
  strictEqual(next(pair, limits, { reboots: ["c"] }), "a");
  strictEqual(next(pair, { ...limits, ...PLANES }), "a");
  strictEqual(next([...pair, member("c", { purpose: "upgrade" })], limits), "a");
});

Deno.test("a stopped rollout still admits repairs, and workers that have failed to join", () => {
  const joining = [member("a", { isBroken: true, isNew: true })];
  strictEqual(next([member("a", { purpose: "repair" })], regressed("b")), "a");
  strictEqual(next(joining, regressed("b")), "a");
  strictEqual(next(joining, { ...regressed("b"), ...PLANES }), "");
  strictEqual(next(joining, {}, { slots: [slot("b")] }), "");
});

Deno.test("only staying etcd members depend on the last API server", () => {
  const down: Finding["check"][] = ["kube-apiserver-readyz"];
  const members = [..."abcde"].map((id) => member(id, { isLeaving: id === "e" }));
  const dependents = (checks: Parameters<typeof failing>[0]) =>
    apiDependents("a", factsOf(members, failing(checks)));
  deepStrictEqual(dependents({ b: down, c: ["etcd"], d: ["talos-api"], e: [] }), ["b"]);
  deepStrictEqual(dependents({ a: down, b: down }), []);
  deepStrictEqual(dependents({ b: down, c: [] }), []);
});

Deno.test("workers return their slots together, and control planes one at a time", () => {
  const members = [member("a", RETURNED), member("b", { isLeaving: true })];
  const stored = { slots: [slot("a"), slot("b")] };
  const { slots, changed } = plan(members, {}, stored).spec;
  deepStrictEqual([names(slots), names(changed)], ["", "a"]);
  const { spec, action, waiting } = plan(members, PLANES, stored);
  deepStrictEqual([names(spec.slots), action?.kind, waiting], ["b", "returned", undefined]);
  strictEqual(plan([member("a", { ...RETURNED, ...UNHEALTHY })], PLANES, stored).action, undefined);
});

Deno.test("the result of the last etcd check is reported while the next one runs", () => {
  for (const reasonCode of ["EtcdQuorumAtRisk", "WaitingForEtcd"]) {
    for (const slots of [[], [slot("a")]]) {
      const { waiting } = plan([member("a", { returned: 0n })], PLANES, {
        slots,
        reason: "b is down",
        reasonCode,
      });
      deepStrictEqual([waiting?.code, waiting?.message], [reasonCode, "b is down"]);
    }
  }
});

Deno.test("the etcd check takes a member for down only on a conclusive report", () => {
  const isReady = (facts: Partial<SlotFacts>, state = {}) =>
    plan([member("a", state)], { ...PLANES, ...facts }).action?.isReady;
  strictEqual(isReady({}, UNHEALTHY), false);
  strictEqual(isReady(failing({ a: ["etcd"] })), false);
  strictEqual(isReady(failing({ a: ["etcd"] }, true)), true);
  strictEqual(isReady(failing({ a: ["kubelet"] })), true);
});

Deno.test("only the first, the last few and the canaries keep their baselines", () => {
  const changed = [..."abcdefg"].map((id) =>
    slot(id, { baseline: baseline(id), isCanary: id === "c" })
  );
  const { spec } = plan([member("h", RETURNED)], {}, { changed, slots: [slot("h")] });
  strictEqual(names(spec.changed?.filter((each) => each.baseline)), "acdefg");
});

Deno.test("changed machines are forgotten when their rollout has ended", () => {
  const changed = [slot("a"), slot("b", { purpose: "upgrade" })];
  const kept = (facts: Partial<SlotFacts>, slots: MachineSlot[] = []) => {
    const { spec, retryAfterMs } = plan([member("c", { slotRequest: undefined })], facts, {
      changed,
      slots,
    });
    return [names(spec.changed), retryAfterMs !== undefined];
  };
  deepStrictEqual(kept({}), ["", false]);
  deepStrictEqual(kept({}, [slot("c")]), ["ab", false]);
  deepStrictEqual(kept({ isClusterUpgrading: true }), ["b", true]);
});

Deno.test("a new failure delays a first change, but no repair", () => {
  strictEqual(plan([member("a")], { unsettled: ["a"] }).waiting?.code, "WaitingForHealthBaseline");
  strictEqual(
    names(plan([member("a", { purpose: "repair" })], { unsettled: ["a"] }).spec.slots),
    "a",
  );
});

Deno.test("a slot tolerates only what failed before the rollout", () => {
  const earlier = [
    slot("a", { tolerated: ["node", "etcd"], wasWell: false, baseline: baseline("old") }),
  ];
  const outcomes = new Map([["a", baseline("new")]]);
  const assigned = (facts: Partial<SlotFacts>, changed = earlier) => {
    const [own] = plan([member("a")], { outcomes, ...facts }, { changed }).spec.slots ?? [];
    return [own?.tolerated?.join(), own?.baseline?.nodeName];
  };
  deepStrictEqual(assigned(failing({ a: ["node", "kubelet"] })), ["node", "new"]);
  deepStrictEqual(assigned(failing({ a: ["talos-api"] }), []), ["", "new"]);
  deepStrictEqual(assigned({ unsettled: ["a"] }), ["node,etcd", "old"]);
  deepStrictEqual(assigned(regressed("a")), ["node,etcd", "old"]);
});
