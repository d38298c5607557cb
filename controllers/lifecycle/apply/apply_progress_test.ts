// SPDX-License-Identifier: AGPL-3.0-or-later

/** The next step of a change that a running machine has begun, or has a slot for. @module */

import { ok, strictEqual } from "node:assert/strict";
import { create, type Message } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { planApply } from "./apply_plan.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { applying, FACTS, ID, MACHINE, SHA256, TURN } from "./testing_plan.ts";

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
