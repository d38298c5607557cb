// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Detects that every control plane has lost its disk. Adding such a machine again, which is the usual
 * advice for a wiped machine, would then start an empty etcd.
 *
 * @module
 */

import { timestampDate } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachineStatusSpec_Stage as MemberStage } from "../../../proto/gen/omni/specs_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import {
  type ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { ConfigStatusFacts } from "../config_facts.ts";
import { isEtcdMember } from "../../safety/etcd/etcd_health.ts";
import type { ReturnFacts } from "../../rollout/gate/return_plan.ts";
import type { RestoreCheckSpec } from "../../../proto/gen/batuta/durability_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";

const INPUTS = { sources: lookup(ClusterMachineStatus, EtcdBackupStatus, RestoreCheck) };

/** Lets a `gather` call {@linkcode findEtcdLoss}. */
export const ETCD_LOSS_SOURCES = INPUTS.sources;

/** No control plane of the cluster has etcd data. */
export interface EtcdLoss {
  /** The time of the last backup; absent if none is known. */
  readonly lastBackup: string | undefined;
  /** Set if a control plane that a restored state does not list may have the data. */
  readonly doubt?: Reason | undefined;
}

/** Reads nothing unless the machine is a control plane in maintenance mode. */
export async function findEtcdLoss(
  { metadata: { id, labels } }: Resource<typeof ClusterMachine>,
  { live, slotState }: Pick<ReturnFacts, "live" | "slotState">,
  reader: ReaderOf<typeof INPUTS>,
): Promise<EtcdLoss | undefined> {
  if (!slotState.joinsEtcd || live?.stage !== Stage.MACHINE_STAGE_MAINTENANCE) return undefined;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const controlPlanes = await reader.list(ClusterMachineStatus, {
    labels: { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" },
  });
  const mayHaveData = controlPlanes.some((other) =>
    other.metadata.id !== id && isEtcdMember(other) && other.spec.stage !== MemberStage.CONFIGURING
  );
  if (mayHaveData) return undefined;
  const time = (await reader.find(EtcdBackupStatus, cluster))?.spec.lastBackupTime;
  const check = (await reader.find(RestoreCheck, cluster))?.spec;
  return {
    lastBackup: time && timestampDate(time).toISOString(),
    ...check && { doubt: findDoubt(cluster, check) },
  };
}

function findDoubt(
  cluster: string,
  { unlisted, pending, etcdMembers }: RestoreCheckSpec,
): Reason | undefined {
  if (unlisted.length > 0) return BackupReason.MembersNotReadopted(cluster, unlisted);
  if (!etcdMembers?.isListed || etcdMembers.unknown.length > 0) {
    return BackupReason.EtcdNotFoundAfterRestore(cluster);
  }
  return pending.length > 0 ? RolloutReason.WaitingForRestoreCheck() : undefined;
}

/** Reports a machine that was configured, but is in maintenance mode in a later boot. */
export function lostConfig(
  { current, stage, boot, etcdLoss, slotState }: ConfigStatusFacts & ReturnFacts & {
    readonly etcdLoss?: EtcdLoss | undefined;
  },
): { readonly waiting?: Reason; readonly retryAfterMs?: number } {
  const wasConfigured = current !== undefined && current.spec.clusterMachineConfigSha256 !== "";
  const isLost = wasConfigured && stage === Stage.MACHINE_STAGE_MAINTENANCE &&
    current.spec.appliedInBoot !== boot;
  if (!isLost) return {};
  const waiting = etcdLoss === undefined
    ? ConfigReason.ConfigLost()
    : etcdLoss.doubt ?? EtcdReason.EtcdDataLost(etcdLoss.lastBackup);
  // The other control planes and the backups trigger no reconciliation of this machine.
  return slotState.joinsEtcd ? { waiting, retryAfterMs: 10_000 } : { waiting };
}
