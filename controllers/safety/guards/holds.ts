// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evaluates the guards that users set: locks, pauses, restores and maintenance windows. @module */

import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { clusterLockOf, machineLockOf } from "./slot_state.ts";
import { type Labelled, one, parent, type ReaderOf, readInputs } from "../../../lib/cosi/inputs.ts";
import {
  findMachineHold,
  findRepairHold,
  findRestoreHold,
} from "../../../resources/maintenance/hold.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { EtcdRecoveryStatus, recoveryLockOf } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import type { Refusals } from "./guards.ts";

/** The inputs, for a machine or a machine set. */
export const HOLD_INPUTS = {
  cluster: parent(Cluster, LABEL_CLUSTER),
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  restore: parent(RestoreCheck, LABEL_CLUSTER),
  recovery: parent(EtcdRecoveryStatus, LABEL_CLUSTER),
  setNode: one(MachineSetNode),
  request: one(DisruptionRequest),
};

/** The refusals of these guards. */
export type Holds = Refusals<"lock" | "pause" | "restore" | "window">;

/** Reads the present holds. The overrides of a request count only for its own purpose. */
export async function readHolds(
  subject: Labelled,
  purpose: Purpose,
  reader: ReaderOf<typeof HOLD_INPUTS>,
  nowMs: number,
): Promise<Holds> {
  const { id } = subject.metadata;
  const { cluster, maintenance, restore, recovery, setNode, request } = await readInputs(
    HOLD_INPUTS,
    subject,
    reader,
  );
  const own = request?.spec.purpose === purpose && purpose !== Purpose.REMOVAL
    ? request.spec
    : undefined;
  const hold = purpose === Purpose.REPAIR
    ? findRepairHold(maintenance?.spec, nowMs)
    : findMachineHold(own?.now ? undefined : maintenance?.spec, id, nowMs);
  return {
    lock: own?.overridesLock
      ? undefined
      : clusterLockOf(cluster?.metadata) ?? machineLockOf(setNode?.metadata),
    pause: findRestoreHold(restore?.spec, maintenance?.spec, id) ??
      (hold?.kind === "pause" ? hold.blocker : undefined),
    restore: recoveryLockOf(recovery),
    window: hold?.kind === "window" ? hold.blocker : undefined,
  };
}
