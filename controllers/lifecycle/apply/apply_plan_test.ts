// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create, type Message } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { isAddedField } from "../../../resources/yaml_spec.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import { planApply } from "./apply_plan.ts";
import type { ApplyFacts } from "./apply_steps.ts";

const ID = "1d4f0c6e-0000-4000-8000-000000000001";
const DATA = new TextEncoder().encode("version: v1alpha1\n");
const SHA256 = createHash("sha256").update(DATA).digest("hex");
const MACHINE = fakeResource(ClusterMachine, ID, {});
const CONFIG = fakeResource(ClusterMachineConfig, ID, { data: DATA }, { version: 7 });

/** The machine holds a slot of its set. */
const TURN: SlotState = {
  slot: create(MachineSlotSchema, { machine: ID, wasWell: true, number: 7n }),
  others: [],
  joinsEtcd: false,
  clusterLock: undefined,
  machineLock: undefined,
};

const FACTS: ApplyFacts = {
  config: CONFIG,
  current: undefined,
  status: undefined,
  boot: "boot-1",
  isConnected: true,
  stage: Stage.MACHINE_STAGE_MAINTENANCE,
  removal: undefined,
  live: create(MachineStatusSpecSchema, { stage: Stage.MACHINE_STAGE_MAINTENANCE }),
  slotState: TURN,
  nowMs: 0,
  target: { machineId: ID, address: "fdae::2", boot: "boot-1" },
};

function applied(spec: { clusterMachineConfigSha256: string; lastConfigError?: string }) {
  return fakeResource(ClusterMachineConfigStatus, ID, {
    clusterMachineConfigVersion: "7",
    appliedInBoot: "boot-1",
    ...spec,
  });
}

/** A status in which the apply call is recorded, but its result is unknown. */
function applying(sha256: string, spec: { clusterMachineConfigSha256?: string } = {}) {
  const gate = spec.clusterMachineConfigSha256 === undefined ? GateState.NONE : GateState.PENDING;
  return fakeResource(ClusterMachineConfigStatus, ID, {
    ...spec,
    appliedInBoot: "boot-1",
    applyingSha256: sha256,
    gate,
  });
}

/** The fields that track a change, if they are set. The hashes describe the configuration itself. */
function progressOf(spec: SpecInit<typeof ClusterMachineConfigStatus>) {
  const { fields } = ClusterMachineConfigStatus.schema;
  const names = fields.filter(isAddedField).map(({ localName }) => localName)
    .filter((name) => !name.startsWith("secretHashes"));
  return Object.fromEntries(
    Object.entries(spec).filter(([key, set]) => set && `${set}` && names.includes(key)),
  );
}

Deno.test("planApply() records a configuration before it applies it", () => {
  for (const current of [undefined, applied({ clusterMachineConfigSha256: "old" })]) {
    const stage = Stage.MACHINE_STAGE_RUNNING;
    const live = create(MachineStatusSpecSchema, { stage, status: { ready: true } });
    const facts = { ...FACTS, current, boot: "boot-2", stage, live };
    const plan = planApply(MACHINE, facts);
    strictEqual(plan.kind, "write");
    if (plan.kind !== "write") return;
    strictEqual(plan.action?.kind, current === undefined ? undefined : "try");
    strictEqual(plan.spec.clusterMachineConfigSha256 ?? "", current === undefined ? "" : "old");
    deepStrictEqual(progressOf(plan.spec), {
      appliedInBoot: "boot-2",
      applyingSha256: SHA256,
      ...(current === undefined ? {} : { gate: GateState.PENDING, isRebootUnsent: true }),
    });
  }
});

Deno.test("planApply() records an upgrade before it sends a change that has waited", () => {
  const spec = { clusterMachineConfigSha256: "old", talosVersion: "v1.14.9" };
  const status = fakeResource(MachineStatus, ID, { talosVersion: "v1.15.0" });
  const plan = planApply(MACHINE, { ...FACTS, current: applied(spec), status });
  ok(plan.kind === "write");
  deepStrictEqual([plan.spec.talosVersion, plan.spec.applyingSha256], ["v1.15.0", ""]);
});

Deno.test("planApply() applies the old configuration again over one that may have arrived", () => {
  const current = applying("new", { clusterMachineConfigSha256: SHA256 });
  const facts = { ...FACTS, current, stage: Stage.MACHINE_STAGE_RUNNING };
  const first = planApply(MACHINE, facts);
  strictEqual(first.kind === "write" && first.spec.applyingSha256, SHA256);
  const second = planApply(MACHINE, {
    ...facts,
    current: applying(SHA256, { clusterMachineConfigSha256: SHA256 }),
  });
  strictEqual(second.kind === "write" && second.action?.kind, "apply");
});

Deno.test("planApply() goes on with a machine that rebooted and has no configuration yet", () => {
  const refused = applied({ clusterMachineConfigSha256: "", lastConfigError: "bad disk" });
  const config = fakeResource(ClusterMachineConfig, ID, { data: DATA }, { version: 8 });
  for (const facts of [{ current: applying(SHA256) }, { current: refused, config }]) {
    const plan = planApply(MACHINE, { ...FACTS, ...facts, boot: "boot-2" });
    strictEqual(plan.kind, "write");
    if (plan.kind !== "write") return;
    deepStrictEqual(progressOf(plan.spec), { appliedInBoot: "boot-2", applyingSha256: SHA256 });
  }
});

Deno.test("planApply() applies to a machine in maintenance and remembers the boot", () => {
  const plan = planApply(MACHINE, { ...FACTS, current: applying(SHA256) });
  strictEqual(plan.kind, "write");
  if (plan.kind !== "write") return;
  deepStrictEqual(plan.action, {
    kind: "apply",
    target: FACTS.target,
    config: DATA,
    previous: { clusterMachineConfigSha256: "", redactedCurrentMachineConfig: "" },
    isFirst: true,
  });
  deepStrictEqual(progressOf(plan.spec), { appliedInBoot: "boot-1", setsNodeLabels: true });
  strictEqual(plan.spec.clusterMachineConfigSha256, SHA256);
});

Deno.test("planApply() applies nothing that is applied, in whatever boot", () => {
  for (const boot of ["boot-1", "boot-2"]) {
    const current = applied({ clusterMachineConfigSha256: SHA256 });
    const plan = planApply(MACHINE, {
      ...FACTS,
      boot,
      current,
      stage: Stage.MACHINE_STAGE_RUNNING,
    });
    strictEqual(plan.kind, "write");
    if (plan.kind !== "write") return;
    strictEqual(plan.action, undefined);
    deepStrictEqual(progressOf(plan.spec), { appliedInBoot: "boot-1", returnedSlot: 7n });
  }
});

Deno.test("planApply() applies a changed configuration to a machine that runs", () => {
  const current = applying(SHA256, { clusterMachineConfigSha256: "old" });
  const plan = planApply(MACHINE, { ...FACTS, current, stage: Stage.MACHINE_STAGE_RUNNING });
  strictEqual(plan.kind === "write" && plan.action?.kind, "apply");
});

Deno.test("planApply() never reconfigures a machine that lost its configuration", () => {
  for (const clusterMachineConfigSha256 of [SHA256, "old"]) {
    const current = applied({ clusterMachineConfigSha256 });
    const plan = planApply(MACHINE, { ...FACTS, current, boot: "boot-2" });
    strictEqual("action" in plan && plan.action !== undefined, false);
    const reason = plan.kind === "wait"
      ? plan.reason
      : plan.kind === "write"
      ? plan.waiting
      : undefined;
    strictEqual(messageOf(reason).includes("although it was configured"), true);
  }
});

Deno.test("planApply() does not repeat a configuration that was refused", () => {
  const current = applied({ clusterMachineConfigSha256: "", lastConfigError: "bad disk" });
  const plan = planApply(MACHINE, { ...FACTS, current });
  strictEqual(plan.kind, "write");
  if (plan.kind !== "write") return;
  strictEqual(plan.action, undefined);
  deepStrictEqual(plan.waiting, ConfigReason.InvalidConfig("bad disk"));
});

Deno.test("planApply() tries again when a refused configuration has changed", () => {
  const current = applied({ clusterMachineConfigSha256: "", lastConfigError: "bad disk" });
  const config = fakeResource(ClusterMachineConfig, ID, { data: DATA }, { version: 8 });
  const plan = planApply(MACHINE, { ...FACTS, current, config });
  strictEqual(plan.kind === "write" && plan.spec.applyingSha256, SHA256);
});

Deno.test("planApply() waits for missing inputs and reports the reason", () => {
  const cases: readonly (readonly [Partial<ApplyFacts>, RegExp])[] = [
    [{ config: undefined }, /waiting for the machine's configuration/],
    [{ isConnected: false }, /not connected/],
    [{ target: undefined }, /not connected/],
    // A maintenance event may be outdated, so the stage is unknown without a session.
    [{ stage: undefined }, /API is unreachable/],
  ];
  for (const [missing, reason] of cases) {
    const plan = planApply(MACHINE, { ...FACTS, ...missing });
    strictEqual(plan.kind, "wait");
    if (plan.kind === "wait") strictEqual(reason.test(messageOf(plan.reason)), true);
  }
});

/** Why a running machine does not get its new configuration, and its slot request. */
const QUEUED: readonly (readonly [Partial<SlotState>, RegExp, SlotRequest | undefined])[] = [
  [{ slot: undefined }, /waiting for a rollout slot/, SlotRequest.HEALTHY],
  [
    { slot: undefined, blocker: RolloutReason.WaitingForRolloutSlot(["x"]) },
    /x must finish first/,
    SlotRequest.HEALTHY,
  ],
  [{ machineLock: RolloutReason.MachineLocked() }, /the machine is locked/, undefined],
  [{ clusterLock: RolloutReason.ClusterLocked() }, /the cluster is locked/, undefined],
];

Deno.test("planApply() applies nothing to a running machine without a rollout slot", () => {
  const live = create(MachineStatusSpecSchema, {
    stage: Stage.MACHINE_STAGE_RUNNING,
    status: { ready: true },
  });
  const states = [
    applied({ clusterMachineConfigSha256: "old" }),
    applying(SHA256, { clusterMachineConfigSha256: "old" }),
  ];
  for (const [slotState, reason, wants] of QUEUED) {
    for (const current of states) {
      const facts = {
        ...FACTS,
        current,
        live,
        stage: live.stage,
        slotState: { ...TURN, ...slotState },
      };
      const plan = planApply(MACHINE, facts);
      strictEqual(plan.kind, "write");
      if (plan.kind !== "write") return;
      strictEqual(plan.action, undefined);
      match(messageOf(plan.waiting), reason);
      strictEqual(plan.spec.slotRequest, wants ?? SlotRequest.NONE);
    }
  }
});

Deno.test("planApply() gives a locked machine its first configuration, but none of a locked cluster", () => {
  const current = applying(SHA256);
  const entry = (slotState: Partial<SlotState>) =>
    planApply(MACHINE, {
      ...FACTS,
      current,
      slotState: { ...TURN, slot: undefined, ...slotState },
    });
  const locked = entry({ machineLock: RolloutReason.MachineLocked() });
  strictEqual(locked.kind === "write" && locked.action?.kind, "apply");
  const held = entry({ clusterLock: RolloutReason.ClusterLocked() });
  strictEqual(held.kind === "write" && held.action, undefined);
});

Deno.test("planApply() requests no slot for a change that was reverted while queued", () => {
  const current = fakeResource(ClusterMachineConfigStatus, ID, {
    clusterMachineConfigSha256: SHA256,
    slotRequest: SlotRequest.HEALTHY,
  });
  const slotState = { ...TURN, slot: undefined };
  const plan = planApply(MACHINE, {
    ...FACTS,
    current,
    slotState,
    stage: Stage.MACHINE_STAGE_RUNNING,
  });
  deepStrictEqual(plan.kind === "write" && progressOf(plan.spec), {});
});

Deno.test("planApply() does not use try mode for a first configuration whose reply was lost", () => {
  const text = "version: v1alpha1\nmachine: {network: {nameservers: [192.0.2.1]}}\n";
  const config = fakeResource(ClusterMachineConfig, ID, { data: new TextEncoder().encode(text) });
  const actions = ["", "old"].map((clusterMachineConfigSha256) => {
    const sha256 = createHash("sha256").update(text).digest("hex");
    const current = applying(sha256, { clusterMachineConfigSha256 });
    const plan = planApply(MACHINE, {
      ...FACTS,
      config,
      current,
      stage: Stage.MACHINE_STAGE_RUNNING,
    });
    return plan.kind === "write" && plan.action?.kind;
  });
  // That action reads the machine's configuration first, and does not apply an equal one.
  deepStrictEqual(actions, ["apply", undefined]);
});

/** The call, or else the reason code and what becomes of the slot, for a running slot holder. */
function nextStep(
  progress: Exclude<SpecInit<typeof ClusterMachineConfigStatus>, Message>,
  facts: Partial<ApplyFacts>,
  machine = MACHINE,
): string {
  const stage = Stage.MACHINE_STAGE_RUNNING;
  const plan = planApply(machine, {
    ...FACTS,
    stage,
    live: create(MachineStatusSpecSchema, { stage }),
    current: fakeResource(ClusterMachineConfigStatus, ID, {
      clusterMachineConfigSha256: "old",
      appliedInBoot: "boot-1",
      ...progress,
    }),
    ...facts,
  });
  if (plan.kind !== "write") return plan.kind;
  const { returnedSlot: returned, slotRequest: wants } = plan.spec;
  return plan.action?.kind ??
    [plan.waiting?.code, returned && "returned", wants && "wants"].filter(Boolean).join(" ");
}

const SETTLING = { gate: GateState.PENDING };

Deno.test("planApply() does not use a slot for a change that no canary has passed", () => {
  const turnFor = (configVersion: string, others = ["x"]) => ({
    ...TURN,
    others,
    slot: create(MachineSlotSchema, { machine: ID, wasWell: true, number: 7n, configVersion }),
  });
  const slotState = turnFor("6");
  strictEqual(nextStep({}, { slotState: turnFor("7") }), "try");
  strictEqual(nextStep({}, { slotState }), "WaitingForRolloutSlot returned");
  strictEqual(nextStep(SETTLING, { slotState }), "WaitingForRolloutSlot");
  const passed = { isPassed: true, reason: "" };
  strictEqual(nextStep(SETTLING, { slotState, verdict: passed }), "WaitingForRolloutSlot returned");
  // The change may be a fix.
  const verdict = { isPassed: false, reason: "kubelet is not running", isOverdue: true };
  strictEqual(nextStep(SETTLING, { slotState, verdict }), "try");
  strictEqual(
    nextStep({ ...SETTLING, applyingSha256: SHA256 }, { slotState }),
    "apply",
  );
  strictEqual(nextStep(SETTLING, { slotState: turnFor("6", []) }), "try");
});

Deno.test("of the control planes in a wave, only the first takes a further change as its fix", () => {
  const labels = { [LABEL_CONTROL_PLANE_ROLE]: "" };
  const controlPlane = fakeResource(ClusterMachine, ID, {}, { labels });
  const verdict = { isPassed: false, reason: "kubelet is not running", isOverdue: true };
  const slot = create(MachineSlotSchema, { machine: ID, number: 7n, configVersion: "6" });
  const stepOf = (machine: typeof MACHINE, isOldest: boolean): string =>
    nextStep(SETTLING, { verdict, slotState: { ...TURN, slot, others: ["x"], isOldest } }, machine);
  strictEqual(stepOf(controlPlane, true), "try");
  strictEqual(stepOf(controlPlane, false), "WaitingForRolloutSlot");
  strictEqual(stepOf(MACHINE, false), "try");
});

Deno.test("planApply() continues no change after a state restore until the machine is read", () => {
  const slotState = { ...TURN, restoreHold: RolloutReason.WaitingForRestoreCheck() };
  const begun = { ...SETTLING, applyingSha256: SHA256 };
  const inTryMode = { ...begun, trial: { lengthMs: 60_000, attempt: 1 } };
  strictEqual(nextStep({}, { slotState }), "WaitingForRestoreCheck returned");
  strictEqual(nextStep(begun, { slotState }), "WaitingForRestoreCheck");
  strictEqual(nextStep(inTryMode, { trialAnswer: "other" }), "trial");
  strictEqual(nextStep(inTryMode, { trialAnswer: "other", slotState }), "WaitingForRestoreCheck");
});

Deno.test("planApply() remembers a pending reboot when an unfinished change returns its slot", () => {
  const stage = Stage.MACHINE_STAGE_RUNNING;
  const { metadata, spec } = applying(SHA256, { clusterMachineConfigSha256: "old" });
  const current = {
    metadata: { ...metadata, updated: timestampFromMs(0) },
    spec: { ...spec, preRebootBootId: "boot-1" },
  };
  const interruptions: Partial<ApplyFacts>[] = [
    { refusal: EtcdReason.EtcdQuorumAtRisk("a member is down") },
    { slotState: { ...TURN, clusterLock: RolloutReason.ClusterLocked() } },
  ];
  for (const interruption of interruptions) {
    for (const [boot, expected] of [["boot-1", "boot-1"], ["boot-2", ""]] as const) {
      const plan = planApply(MACHINE, {
        ...FACTS,
        ...interruption,
        boot,
        stage,
        live: create(MachineStatusSpecSchema, { stage, status: { ready: true } }),
        current,
        verdict: { isPassed: true, reason: "" },
        nowMs: 600_000,
      });
      ok(plan.kind === "write");
      strictEqual(plan.spec.returnedSlot, 7n);
      strictEqual(plan.spec.preRebootBootId, expected);
    }
  }
});

Deno.test("planApply() keeps a change that is in the health gate on record, to recognize its revert", () => {
  const spec = { clusterMachineConfigSha256: "old", lastChange: { sha256: "old", diff: "+a\n" } };
  for (const [gate, diff] of [[GateState.PENDING, "+a\n"], [GateState.NONE, undefined]] as const) {
    const current = fakeResource(ClusterMachineConfigStatus, ID, { ...spec, gate });
    const plan = planApply(MACHINE, { ...FACTS, current, stage: Stage.MACHINE_STAGE_RUNNING });
    ok(plan.kind === "write" && plan.spec.applyingSha256 === SHA256);
    strictEqual(plan.spec.lastChange?.diff, diff);
  }
});
