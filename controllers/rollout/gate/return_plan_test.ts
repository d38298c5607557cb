// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import { planReturn, type ReturnFacts } from "./return_plan.ts";

const TURN: SlotState = {
  slot: create(MachineSlotSchema, { machine: "a", wasWell: true, number: 7n }),
  others: [],
  joinsEtcd: false,
  clusterLock: undefined,
  machineLock: undefined,
};
const LOCKED: SlotState = { ...TURN, machineLock: RolloutReason.MachineLocked() };

const WELL = create(MachineStatusSpecSchema, {
  stage: Stage.MACHINE_STAGE_RUNNING,
  status: { ready: true },
});
const UNREADY = create(MachineStatusSpecSchema, {
  stage: Stage.MACHINE_STAGE_RUNNING,
  status: { ready: false, unmetConditions: [{ name: "nodeReady", reason: "no network" }] },
});
const PASSED = { isPassed: true, reason: "" };
const FAILING = { isPassed: false, reason: "kubelet is not running" };
const MINUTE_MS = 60_000;

/** A machine that got its configuration in boot-1 `afterMs` ago. By default it is now in boot-2. */
function returned(
  live: typeof WELL | undefined,
  {
    slotState = TURN,
    boot = "boot-2",
    afterMs = 0,
    silentSinceMs = 0,
    gate = GateState.PENDING,
    preRebootBootId = "boot-1",
    awaitsUpgrade = false,
    failure = undefined as ReturnFacts["failure"],
    verdict = live === WELL ? PASSED : FAILING,
  } = {},
) {
  const status = fakeResource(
    ClusterMachineConfigStatus,
    "a",
    { preRebootBootId, gate, clusterMachineConfigSha256: "new" },
  );
  const updated = { seconds: 0n, nanos: 0 };
  const current = { ...status, metadata: { ...status.metadata, updated } };
  const plan = planReturn(current, {
    boot,
    live,
    slotState,
    verdict,
    awaitsUpgrade,
    failure,
    silentSinceMs,
    nowMs: afterMs,
  });
  return { ...plan, message: messageOf(plan.waiting) };
}

Deno.test("planReturn() returns the slot of a machine that is ready in a new boot", () => {
  deepStrictEqual(returned(WELL), {
    changes: {
      returnedSlot: 7n,
      preRebootBootId: "",
      gate: GateState.NONE,
      slotRequest: SlotRequest.NONE,
    },
    message: "",
  });
  // It was ready before it rebooted, too.
  match(returned(WELL, { boot: "boot-1" }).message, /rebooting/);
});

Deno.test("planReturn() keeps the slot of a ready machine that fails the health gate", () => {
  for (const preRebootBootId of ["", "boot-1"]) {
    const early = returned(WELL, { preRebootBootId, verdict: FAILING });
    strictEqual(early.waiting?.code, "HealthGatePending");
    const late = returned(WELL, { preRebootBootId, verdict: FAILING, afterMs: 1000 * MINUTE_MS });
    strictEqual(late.waiting?.code, "HealthGateFailed");
    match(late.message, /kubelet is not running/);
    deepStrictEqual([late.changes.gate, late.changes.returnedSlot], [GateState.PENDING, undefined]);
  }
});

Deno.test("planReturn() passes the slot of a failed machine on to its Talos rollback", () => {
  const slotAfter = (afterMs: number) =>
    returned(UNREADY, { preRebootBootId: "", awaitsUpgrade: true, afterMs })
      .changes.returnedSlot;
  deepStrictEqual([slotAfter(MINUTE_MS), slotAfter(6 * MINUTE_MS)], [undefined, 7n]);
});

Deno.test("planReturn() does not wait for ever for a reboot that never comes", () => {
  const later = returned(WELL, { boot: "boot-1", afterMs: 3 * MINUTE_MS });
  strictEqual(later.waiting, undefined);
});

Deno.test("planReturn() marks a machine that is unreachable for long, or was locked", () => {
  const mark = (options: Parameters<typeof returned>[1]) =>
    returned(undefined, options).changes.gate;
  strictEqual(mark({}), GateState.PENDING);
  strictEqual(mark({ slotState: LOCKED }), GateState.PENDING);
  strictEqual(mark({ slotState: LOCKED, afterMs: 3 * MINUTE_MS }), GateState.SKIPPED);
  strictEqual(mark({ afterMs: 16 * MINUTE_MS }), GateState.LOST);
  strictEqual(mark({ afterMs: 16 * MINUTE_MS, silentSinceMs: 15 * MINUTE_MS }), GateState.PENDING);
  strictEqual(mark({ gate: GateState.LOST }), GateState.LOST);
  strictEqual(returned(UNREADY, { gate: GateState.LOST }).changes.gate, GateState.PENDING);
});

Deno.test("planReturn() lets others go on without a locked machine that never gets ready", () => {
  const { changes } = returned(UNREADY, { slotState: LOCKED, afterMs: 3 * MINUTE_MS });
  strictEqual(changes.gate, GateState.SKIPPED);
});

Deno.test("planReturn() reports a crash loop at once, from its start, and keeps the slot", () => {
  const failureOf = (configSha256: string) =>
    fakeResource(HealthGateFailure, "a", {
      configSha256,
      evidence: Evidence.CRASH_LOOP,
      summary: "kubelet keeps exiting",
      since: { seconds: 3n },
    });
  const { waiting, changes } = returned(UNREADY, {
    failure: failureOf("new"),
    awaitsUpgrade: true,
  });
  deepStrictEqual(waiting, {
    code: "HealthGateFailed",
    severity: "actionRequired",
    message: "kubelet keeps exiting after its last configuration change",
    sinceMs: 3_000,
  });
  deepStrictEqual([changes.gate, changes.returnedSlot], [GateState.PENDING, undefined]);
  strictEqual(returned(UNREADY, { failure: failureOf("old") }).waiting?.code, "HealthGatePending");
  strictEqual(returned(WELL, { failure: failureOf("new") }).changes.returnedSlot, 7n);
});

Deno.test("planReturn() ends the gate of a skipped machine once it is ready and unlocked", () => {
  const gateOf = (...input: Parameters<typeof returned>) => returned(...input).changes.gate;
  for (const gate of [GateState.NONE, GateState.SKIPPED, GateState.LOST]) {
    deepStrictEqual(gateOf(WELL, { gate, verdict: FAILING }), GateState.NONE);
  }
  deepStrictEqual(
    gateOf(WELL, { gate: GateState.LOST, verdict: FAILING, slotState: LOCKED }),
    GateState.SKIPPED,
  );
});

Deno.test("planReturn() keeps the slot of an unreachable machine, whatever else it knows", () => {
  const late = { verdict: PASSED, awaitsUpgrade: true, gate: GateState.LOST };
  const { changes, message, waiting } = returned(undefined, late);
  deepStrictEqual([changes.gate, waiting?.code], [GateState.LOST, "HealthGateFailed"]);
  match(message, /unreachable/);
});

Deno.test("planReturn() gives a machine that reboots or is unreachable more time", () => {
  const cases = [[UNREADY, "", "Failed"], [UNREADY, "boot-1", "Pending"], [
    undefined,
    "",
    "Pending",
  ]] as const;
  for (const [live, preRebootBootId, state] of cases) {
    const { waiting } = returned(live, { preRebootBootId, afterMs: 6 * MINUTE_MS });
    deepStrictEqual(waiting?.code, `HealthGate${state}`);
  }
});

Deno.test("a machine that awaits a health check is uncordoned, and keeps its slot", () => {
  const status = fakeResource(ClusterMachineConfigStatus, "a", {
    gate: GateState.PENDING,
    disruptionTicket: "t",
  });
  const planWith = (isPassed: boolean) =>
    planReturn(status, {
      ...{ boot: "boot-1", live: WELL, slotState: TURN, nowMs: 0 },
      verdict: { isPassed, reason: "", awaited: 'health check "ceph" fails' },
    });
  const { changes, waiting } = planWith(true);
  deepStrictEqual([changes.gate, changes.disruptionTicket], [GateState.PENDING, ""]);
  strictEqual(changes.returnedSlot, status.spec.returnedSlot);
  match(waiting?.message ?? "", /health check "ceph" fails/);
  strictEqual(planWith(false).changes.disruptionTicket, undefined);
});

Deno.test("a machine that is out of service keeps its slot, and fails the gate only while it runs", () => {
  const options = { slotState: { ...TURN, isExemptFromChecks: true }, preRebootBootId: "" };
  for (const minutes of [6, 1000]) {
    const { waiting, changes } = returned(undefined, { ...options, afterMs: minutes * MINUTE_MS });
    deepStrictEqual([waiting?.code, changes.gate, changes.returnedSlot], [
      "MachineOutOfService",
      GateState.LOST,
      undefined,
    ]);
  }
  strictEqual(
    returned(UNREADY, { ...options, afterMs: 6 * MINUTE_MS }).waiting?.code,
    "HealthGateFailed",
  );
});
