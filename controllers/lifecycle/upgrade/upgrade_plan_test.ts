// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { type Changes, imageToInstall, type UpgradeFacts } from "./upgrade_facts.ts";
import {
  DrainWait,
  MachineDisruptionSpec_Step as DisruptionStep,
  MachineDisruptionSpecSchema,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { fakeFinalCheck } from "../../rollout/disruption/testing.ts";
import { NEW, OLD, plan, recordAfter, running, TURN } from "./testing_plan.ts";

const LATE = { nowMs: 16 * 60_000 };
const OFF = { live: undefined, seen: undefined };
const LOCKED = { slotState: { ...TURN, machineLock: RolloutReason.MachineLocked() } };

/** Phase, step, call and what becomes of the slot. */
function decide(record: Changes, facts: Partial<UpgradeFacts>): string {
  const { spec, action, waiting } = plan(record, facts);
  const slot = spec.returnedSlot !== undefined
    ? "returned"
    : spec.gate === GateState.SKIPPED && "skipped";
  const words = [
    UpgradeState[spec.standing ?? 0],
    Step[spec.step ?? 0],
    action?.call,
    slot,
    spec.slotRequest && (spec.slotRequest === SlotRequest.HEALTHY ? "well" : "unwell"),
  ];
  return `${words.filter(Boolean).join(" ")}: ${messageOf(waiting)} [${
    waiting ? waiting.code : ""
  }]`;
}

function disruption(fields: MessageInitShape<typeof MachineDisruptionSpecSchema>) {
  const own = create(MachineDisruptionSpecSchema, fields);
  return { disruption: { ...own, tickets: ["upgrade/0/1.13.9/a"] } };
}

const ORCHESTRA = { version: "11.0", talos: "1.12.10", schematic: "a" };
const BLOCKED = { step: Step.DRAIN, obstacle: "a/b" };
const BACK_UNHEALTHY = { boot: "2", seen: NEW, live: running(false) };

const BACK = { boot: "2", seen: NEW };
const HEALTHY = { isPassed: true, reason: "" };
const UNHEALTHY = { isPassed: false, reason: "kube-apiserver: not ready" };
const V14 = { version: "1.14.0", talos: "1.14.0", schematic: "a" };
const ETCD_STEP = { step: Step.PREPARE_ETCD, installed: V14, cancelsEtcdDowngrade: true };
const ROLLBACK = { seen: V14, slotState: { ...TURN, joinsEtcd: true } };
const AT_RISK = { check: fakeFinalCheck(EtcdReason.EtcdQuorumAtRisk("no quorum")) };
const UNREAD = { slotState: { ...TURN, restoreHold: RolloutReason.WaitingForRestoreCheck() } };

const CASES: Readonly<Record<string, readonly [Changes, Partial<UpgradeFacts>, RegExp]>> = {
  "begins with its slot": [{}, {}, /^UPGRADING DRAIN:/],
  "does not install without a spare etcd member": [
    { step: Step.INSTALL },
    AT_RISK,
    /^UPGRADING INSTALL: no quorum/,
  ],
  "does not reboot without a spare etcd member": [
    { step: Step.REBOOT },
    AT_RISK,
    /^UPGRADING REBOOT: no quorum/,
  ],
  "waits for the quorum after the drain": [
    { step: Step.PREPARE_ETCD },
    AT_RISK,
    /^UPGRADING PREPARE_ETCD: no quorum/,
  ],
  "gives up its slot if the quorum stays at risk": [
    { step: Step.PREPARE_ETCD },
    { ...AT_RISK, ...LATE },
    /^UPGRADING RELEASE:/,
  ],
  "does not begin after a state restore": [{}, UNREAD, /^DUE NONE returned:/],
  "does not continue after a state restore": [
    { step: Step.INSTALL },
    UNREAD,
    /^UPGRADING INSTALL: .*WaitingForRestoreCheck/,
  ],
  "asks for a slot": [{}, { slotState: { ...TURN, slot: undefined } }, /^DUE NONE well:/],
  "gives a slot back that comes out of order": [{}, { isAdmitted: false }, /^DUE NONE returned:/],
  "holds no slot while it is off": [{}, OFF, /^AWAY NONE returned/],
  "holds no slot while it is locked": [{}, LOCKED, /^LOCKED NONE returned/],
  "leaves a machine of an earlier release alone": [
    {},
    { current: undefined, first: NEW },
    /^CURRENT .*keeps it/,
  ],
  "upgrades that machine on request": [{ adopted: true, installed: NEW }, { attempt: "1" }, /^DUE/],
  "keeps the image that a patch installed": [{}, {
    current: fakeResource(MachineUpgrade, "m", {}),
    first: NEW,
    hasOwnImage: () => true,
  }, /^CURRENT/],
  "does not replace that image": [
    {},
    { findRisks: () => ({ image: [], hold: RiskReason.CustomInstallerReplaced("a patch") }) },
    /^UNFIT .*a patch.*\[CustomInstallerReplaced/,
  ],
  "marks one that went back later": [
    { installed: NEW },
    {},
    /^FAILED .*went back to 1.12.11.*\[TalosUpgradeFailed/,
  ],
  "advises no downgrade of a machine that is newer than its cluster": [
    { installed: NEW },
    { seen: V14 },
    /^FAILED (?!.*rollout resume).*runs Talos 1.14.0, which is newer/,
  ],
  "does not try a failure again": [{ failure: "no", attempt: "1" }, LATE, /^FAILED/],
  "tries it again on request": [{ failure: "no" }, { attempt: "1" }, /^DUE/],
  "knows an image by the Talos in it": [{ installed: ORCHESTRA }, {
    wanted: ORCHESTRA,
    seen: { talos: "1.12.10-alt1", schematic: undefined },
  }, /^CURRENT/],
  "tells two images with one Talos apart": [{ installed: ORCHESTRA }, {
    wanted: { ...ORCHESTRA, version: "11.1" },
    seen: ORCHESTRA,
  }, /^DUE/],
  "reports a drain that has timed out": [
    BLOCKED,
    disruption({
      step: DisruptionStep.DRAIN,
      reason: "a/b",
      reasonCode: "DrainTimedOut",
      drainWait: DrainWait.TIMED_OUT,
    }),
    /DRAIN: a\/b \[DrainTimedOut/,
  ],
  "installs nothing before its disruption is ready": [BLOCKED, {}, /DRAIN: .*disruption budget/],
  "continues when its disruption is ready": [
    BLOCKED,
    disruption({ step: DisruptionStep.READY }),
    /PREPARE_ETCD:/,
  ],
  "returns its slot to the fix of another machine": [
    BLOCKED,
    disruption({ mustYield: true }),
    /RELEASE:/,
  ],
  "requests no slot right after it has returned one": [
    { retryAt: timestampFromMs(1) },
    { slotState: { ...TURN, slot: undefined } },
    /^DUE NONE: other changes/,
  ],
  "stops waiting for the budget when another machine has failed": [
    BLOCKED,
    { ...disruption({}), hasFailedElsewhere: true },
    /RELEASE:/,
  ],
  "gives a drain up when the change is undone": [BLOCKED, { wanted: OLD }, /RELEASE:/],
  "finishes an installation that is undone": [
    { step: Step.REBOOT },
    { wanted: OLD },
    /REBOOT reboot:/,
  ],
  "keeps the slot of one that is lost": [
    { step: Step.RETURN },
    { ...OFF, ...LATE },
    /RETURN readLog: .*unreachable since.*\[TalosUpgradeStalled/,
  ],
  "waits for it without an error while it is out of service": [
    { step: Step.RETURN },
    { ...OFF, ...LATE, slotState: { ...TURN, isExemptFromChecks: true } },
    /RETURN: .*is out of service/,
  ],
  "goes on without it once it is locked": [
    { step: Step.RETURN },
    { ...OFF, ...LATE, ...LOCKED },
    /^LOCKED RETURN skipped/,
  ],
  "goes back without it": [
    { step: Step.RETURN },
    { ...OFF, ...LATE, wanted: OLD },
    /^AWAY .*skipped/,
  ],
  "knows one that kept its key by its version": [{ step: Step.RETURN }, { seen: NEW }, /RECOVER:/],
  "remembers that a machine was away": [{ step: Step.RETURN }, OFF, /RETURN: .*unreachable/],
  "does not reboot one again that kept its key and fell back": [
    { step: Step.RETURN, obstacle: "the machine is unreachable" },
    LATE,
    /RECOVER:/,
  ],
  "keeps the slot while Talos says ready and the health gate does not": [{ step: Step.RECOVER }, {
    ...BACK,
    health: UNHEALTHY,
  }, /RECOVER: .*kube-apiserver: not ready/],
  "releases the slot when the health gate passes": [{ step: Step.RECOVER }, {
    ...BACK,
    health: HEALTHY,
  }, /RELEASE:/],
  "keeps a failure until the health gate passes": [{ installed: NEW, failure: "no" }, {
    ...BACK,
    health: UNHEALTHY,
  }, /^FAILED/],
  "clears a failure when the health gate passes": [{ installed: NEW, failure: "no" }, {
    ...BACK,
    health: HEALTHY,
  }, /^CURRENT/],
  "fails one that does not get ready": [
    { step: Step.RECOVER },
    { ...BACK_UNHEALTHY, ...LATE },
    /RELEASE readLog: .*has not become healthy/,
  ],
  "reverts that one by the slot that it has": [{ step: Step.RECOVER }, {
    ...BACK_UNHEALTHY,
    nowMs: 61_000,
    wanted: OLD,
  }, /PREPARE_ETCD:/],
  "drains it first if the drain was skipped and it is ready now": [
    { step: Step.RECOVER, ill: true },
    { ...BACK_UNHEALTHY, live: running(true), nowMs: 61_000, wanted: OLD },
    /DRAIN:/,
  ],
  "downgrades etcd before a control plane gets an older etcd": [
    ETCD_STEP,
    ROLLBACK,
    /PREPARE_ETCD downgradeEtcd: downgrading etcd to 3.6/,
  ],
  "stores that it may have to cancel the downgrade first": [
    { ...ETCD_STEP, cancelsEtcdDowngrade: false },
    ROLLBACK,
    /PREPARE_ETCD: downgrading/,
  ],
  "reports a downgrade that does not finish": [{ ...ETCD_STEP, obstacle: "no quorum" }, {
    ...ROLLBACK,
    ...LATE,
  }, /downgradeEtcd: etcd cannot be downgraded to 3.6.*no quorum.*\[EtcdDowngradeFailed/],
  "cancels a rollback that waits for etcd": [ETCD_STEP, { ...ROLLBACK, wanted: V14 }, /RELEASE:/],
  "leaves etcd alone for a worker": [ETCD_STEP, { ...ROLLBACK, slotState: TURN }, /INSTALL:/],
  "leaves a pinned etcd alone": [ETCD_STEP, { ...ROLLBACK, hasPinnedEtcd: () => true }, /INSTALL:/],
  "leaves etcd alone within one etcd minor version": [{ ...ETCD_STEP, target: OLD }, {
    ...ROLLBACK,
    seen: NEW,
    wanted: OLD,
  }, /INSTALL:/],
};

for (const [name, [record, facts, expected]] of Object.entries(CASES)) {
  Deno.test(`planMachineUpgrade() ${name}`, () => match(decide(record, facts), expected));
}

Deno.test("planMachineUpgrade() remembers an unhealthy image while another is requested", () => {
  const unhealthy = { ...BACK_UNHEALTHY, ...LATE, health: UNHEALTHY, isAdmitted: false };
  const next = (record: Changes, facts: Partial<UpgradeFacts>) =>
    plan(record, { ...unhealthy, ...facts }).spec as Changes;
  const failed = next({ step: Step.RECOVER }, {});
  const rollingBack = next({ step: Step.RECOVER }, { wanted: OLD });
  for (const record of [failed, rollingBack]) {
    const other = next({ ...record, step: Step.NONE }, { wanted: OLD });
    match(decide(other, { ...unhealthy, wanted: OLD }), /^DUE/);
    match(decide(other, unhealthy), /^FAILED .*not become healthy with 1.13.9/);
    match(decide(other, OFF), /^FAILED/);
    const recovered = next(next(other, {}), { health: HEALTHY });
    match(decide(next(recovered, { wanted: OLD }), BACK), /^CURRENT/);
  }
});

Deno.test("planMachineUpgrade() treats an absent machine by the cause of its absence", () => {
  const ordered = { ...OFF, downCause: "ordered" } as const;
  match(decide({}, ordered), /^AWAY.*is rebooting.*\[TalosUpgradeInProgress\]/);
  const overdue = { ...OFF, downCause: "failed" } as const;
  match(decide(recordAfter({}, ordered), overdue), /\[UpgradeWaitsForMachine\]/);
  const off = { ...OFF, downCause: "outOfService" } as const;
  const slotState = (joinsEtcd: boolean) => (
    { slot: undefined, others: [], clusterLock: undefined, machineLock: undefined, joinsEtcd }
  );
  match(decide({}, { ...off, slotState: slotState(false) }), /^OUT_OF_SERVICE/);
  match(decide({}, { ...off, slotState: slotState(true) }), /^AWAY.*\[UpgradeWaitsForMachine\]/);
  match(decide({}, OFF), /\[UpgradeWaitsForMachine\]/);
});

Deno.test("planMachineUpgrade() installs the working image again after a fallback", () => {
  const fallback = recordAfter({ step: Step.RECOVER }, { boot: "2", health: HEALTHY });
  const failed = { ...fallback, step: Step.NONE };
  match(decide(failed, {}), /^FAILED .*went back/);
  for (const request of [{ wanted: OLD }, { attempt: "1" }]) {
    const spec = recordAfter(failed, request);
    match(decide(spec, request), /^DUE/);
    const record = create(MachineUpgrade.schema, spec);
    strictEqual(imageToInstall(record, { wanted: NEW }).version, OLD.version);
    const back = recordAfter({ ...spec, step: Step.RECOVER }, { ...request, health: HEALTHY });
    deepStrictEqual([back.failure, back.needsReinstall], ["", false]);
    match(decide({ ...back, step: Step.NONE }, request), "wanted" in request ? /^CURRENT/ : /^DUE/);
  }
});

Deno.test("planMachineUpgrade() goes on to the target if a reinstalled image was unhealthy before", () => {
  const reinstalled = { step: Step.RECOVER, needsReinstall: true };
  const facts = { boot: "2", live: running(false), health: UNHEALTHY, nowMs: 10 * 60_000 };
  const next = recordAfter({ ...reinstalled, unhealthyImage: OLD }, facts);
  deepStrictEqual([next.step, next.needsReinstall], [Step.PREPARE_ETCD, false]);
  strictEqual(recordAfter(reinstalled, facts).step, Step.RECOVER);
});

Deno.test("the installation does not start while a requested reboot may be about to begin", () => {
  const stepWith = (
    reboot: { ticket: string; boot: string },
    facts: Partial<UpgradeFacts> = {},
  ) => {
    const disruption = create(MachineDisruptionSpecSchema, { tickets: ["reboot"], reboot });
    return recordAfter({ step: Step.PREPARE_ETCD }, { disruption, ...facts }).step;
  };
  const requested = { ticket: "reboot", boot: "1" };
  strictEqual(stepWith(requested), Step.PREPARE_ETCD);
  strictEqual(stepWith(requested, { boot: "2" }), Step.RELEASE);
  strictEqual(stepWith(requested, LATE), Step.INSTALL);
  strictEqual(stepWith({ ...requested, boot: "0" }), Step.INSTALL);
});

Deno.test("planMachineUpgrade() ends the drain of a machine that is locked meanwhile", () => {
  match(decide({ step: Step.DRAIN }, LOCKED), /^UPGRADING RELEASE/);
});
Deno.test("the next machine pulls its image once ahead of its turn, and again in it", () => {
  const [due, facts] = [{ standing: UpgradeState.DUE, boot: "" }, {
    isAdmitted: false,
    isUpNext: true,
  }];
  strictEqual(plan(due, { isAdmitted: false }).action, undefined);
  strictEqual(plan(due, facts).action?.call, "pullAhead");
  const pulled = recordAfter(due, facts);
  strictEqual(plan(pulled, facts).action, undefined);
  strictEqual(plan(recordAfter(pulled, {}), {}).action?.call, "pull");
});
Deno.test("only the undo of a failed image does not wait for the machine to get ready", () => {
  const facts = { live: running(false), slotState: { ...TURN, slot: undefined } };
  strictEqual(plan({}, facts).spec.slotRequest, SlotRequest.NONE);
  strictEqual(plan({ unhealthyImage: OLD }, facts).spec.slotRequest, SlotRequest.UNHEALTHY);
});

Deno.test("the version with which a machine has joined is kept until it runs the desired one", () => {
  const joined = recordAfter({ installed: undefined }, { seen: V14, isAdmitted: false });
  strictEqual(joined.joinedVersion, V14.version);
  strictEqual(recordAfter({ ...joined, rounds: 1 }, { seen: V14 }).joinedVersion, V14.version);
  strictEqual(recordAfter(joined, { seen: NEW }).joinedVersion, "");
});
