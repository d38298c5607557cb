// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine and its facts, for the tests of `planApply`. @module */

import { createHash } from "node:crypto";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { create } from "@bufbuild/protobuf";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { MachineStatusSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import type { ApplyFacts } from "./apply_steps.ts";

export const ID = "1d4f0c6e-0000-4000-8000-000000000001";
export const DATA = new TextEncoder().encode("version: v1alpha1\n");
export const SHA256 = createHash("sha256").update(DATA).digest("hex");
export const MACHINE = fakeResource(ClusterMachine, ID, {});
export const CONFIG = fakeResource(ClusterMachineConfig, ID, { data: DATA }, { version: 7 });

/** The machine holds a slot of its set. */
export const TURN: SlotState = {
  slot: create(MachineSlotSchema, { machine: ID, wasWell: true, number: 7n }),
  others: [],
  joinsEtcd: false,
  clusterLock: undefined,
  machineLock: undefined,
};

export const FACTS: ApplyFacts = {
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

/** A status in which the apply call is recorded, but its result is unknown. */
export function applying(sha256: string, spec: { clusterMachineConfigSha256?: string } = {}) {
  const gate = spec.clusterMachineConfigSha256 === undefined ? GateState.NONE : GateState.PENDING;
  return fakeResource(ClusterMachineConfigStatus, ID, {
    ...spec,
    appliedInBoot: "boot-1",
    applyingSha256: sha256,
    gate,
  });
}
