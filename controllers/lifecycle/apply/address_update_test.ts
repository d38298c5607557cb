// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { fakeResource, type SpecInit } from "../../../lib/cosi/testing.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { MachineDisruptionSpecSchema } from "../../../proto/gen/batuta/disruption_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { planApply } from "./apply_plan.ts";
import type { ApplyFacts } from "./apply_steps.ts";

const [ONE, TWO] = ["192.0.2.1", "192.0.2.2"];
const NO_SLOT = {
  slot: undefined,
  others: [],
  joinsEtcd: false,
  clusterLock: undefined,
  machineLock: undefined,
};

function textOf(address: string, more = ""): string {
  const entries = `  network:
    extraHostEntries:
      - ip: ${address}
        aliases:
          - control-plane.batuta.internal
`;
  return `version: v1alpha1\nmachine:\n  type: worker\n${address && entries}${more}`;
}

interface Case {
  readonly from?: string;
  readonly to?: string;
  readonly status?: SpecInit<typeof ClusterMachineConfigStatus>;
  readonly facts?: Partial<ApplyFacts>;
  /** The result of the dry run. */
  readonly reboots?: true;
}

/** Plans three times for a worker that gets no slot. */
function run({ from = textOf(ONE), to = textOf(TWO), status, facts, reboots }: Case = {}) {
  let current = fakeResource(ClusterMachineConfigStatus, "w", {
    clusterMachineConfigSha256: "old",
    redactedCurrentMachineConfig: from,
    appliedInBoot: "boot",
    ...status,
  });
  const calls: string[] = [];
  let waiting: string | undefined;
  for (let round = 0; round < 3; round++) {
    const plan = planApply(fakeResource(ClusterMachine, "w", {}), {
      config: fakeResource(ClusterMachineConfig, "w", { data: new TextEncoder().encode(to) }),
      current,
      status: undefined,
      boot: "boot",
      isConnected: true,
      stage: Stage.MACHINE_STAGE_RUNNING,
      removal: undefined,
      live: create(MachineStatusSpecSchema, { stage: Stage.MACHINE_STAGE_RUNNING }),
      slotState: NO_SLOT,
      nowMs: Date.parse("2026-01-01T12:00:00Z"),
      target: { machineId: "w", address: "fdae::2", boot: "boot" },
      ...facts,
    });
    ok(plan.kind === "write");
    if (plan.action) calls.push(plan.action.kind);
    waiting = plan.waiting?.code;
    const found = reboots && plan.action?.kind === "try" && { preRebootBootId: "boot" };
    current = fakeResource(ClusterMachineConfigStatus, "w", { ...plan.spec, ...found });
  }
  return { calls, waiting, spec: current.spec };
}

function maintenanceOf(spec: SpecInit<typeof ClusterMaintenance>): Partial<ApplyFacts> {
  return { maintenance: fakeResource(ClusterMaintenance, "c", spec) };
}

Deno.test("new control plane addresses need no slot, no health gate and no open window", () => {
  const windows = [{ cron: "0 3 * * *", duration: "1h" }];
  for (const facts of [{}, maintenanceOf({ windows })]) {
    const { calls, waiting, spec } = run({ facts });
    deepStrictEqual([calls, waiting], [["try", "apply"], undefined]);
    deepStrictEqual([spec.gate, spec.slotRequest], [GateState.NONE, SlotRequest.NONE]);
    ok(spec.redactedCurrentMachineConfig.includes(TWO));
  }
});

Deno.test("a pause, a lock and a restore check hold new addresses back", () => {
  const { ClusterLocked, ClusterPaused, MachineLocked, WaitingForRestoreCheck } = RolloutReason;
  const cases: [Partial<ApplyFacts>, string][] = [
    [maintenanceOf({ pause: {} }), ClusterPaused.code],
    [{ slotState: { ...NO_SLOT, clusterLock: ClusterLocked() } }, ClusterLocked.code],
    [{ slotState: { ...NO_SLOT, machineLock: MachineLocked() } }, MachineLocked.code],
    [
      { slotState: { ...NO_SLOT, restoreHold: WaitingForRestoreCheck() } },
      WaitingForRestoreCheck.code,
    ],
  ];
  for (const [facts, code] of cases) {
    const { calls, waiting } = run({ facts });
    deepStrictEqual([calls, waiting], [[], code]);
  }
});

Deno.test("anything more than new addresses on an idle worker waits for a slot", () => {
  const cases: Case[] = [
    { to: textOf(TWO, "  nodeLabels: {a: b}\n") },
    { from: textOf("") },
    { to: textOf("") },
    { status: { drift: {} } },
    { facts: { disruption: create(MachineDisruptionSpecSchema) } },
    { facts: { stage: Stage.MACHINE_STAGE_UPGRADING } },
    { reboots: true },
  ];
  for (const each of cases) {
    const { calls, waiting } = run(each);
    ok(!calls.includes("apply"), JSON.stringify(each));
    strictEqual(waiting, RolloutReason.WaitingForRolloutSlot.code);
  }
});
