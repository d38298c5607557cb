// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Corrects the stage of a machine that has joined, or was installed or reset, after the backup. The
 * stored stage comes from events, and Talos does not repeat those that the server had received
 * before its restore.
 *
 * @module
 */

import type { Found } from "../../lib/cosi/inputs.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineStatusSnapshotSpec_PowerStage as PowerStage } from "../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { RuntimeMachineStage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import { MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../resources/talos_cache/runtime.ts";

/** @param before The snapshot from before the machine was asked. A newer event takes precedence. */
export async function correctStage(
  state: StateCore,
  id: string,
  before: Found<typeof MachineStatusSnapshot>,
  isInMaintenance: boolean,
): Promise<void> {
  const version = before?.metadata.version;
  const stage = before?.spec.machineStatus?.stage ?? Stage.UNKNOWN;
  const isRight = stage !== Stage.UNKNOWN && (stage === Stage.MAINTENANCE) === isInMaintenance;
  if (isRight || peekResource(state, MachineStatusSnapshot, id)?.metadata.version !== version) {
    return;
  }
  const [copy] = listResources(state, TalosMachineStatus, { [LABEL_CACHED_MACHINE]: id });
  const isRunning = copy?.spec.stage === RuntimeMachineStage.MACHINE_STAGE_RUNNING;
  const machineStatus = isInMaintenance
    ? { stage: Stage.MAINTENANCE, status: { ready: true } }
    : isRunning
    ? { stage: Stage.RUNNING, status: { ready: copy.spec.status?.ready === true } }
    : { stage: Stage.UNKNOWN };
  if (machineStatus.stage === stage) return;
  const { powerStage = PowerStage.NONE, bootId = "" } = before?.spec ?? {};
  await putResource(state, MachineStatusSnapshot, {
    id,
    spec: { powerStage, bootId, machineStatus },
  });
}
