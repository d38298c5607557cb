// SPDX-License-Identifier: AGPL-3.0-or-later

/** The hold of a cluster after a restore of the server's state. @module */

import type { Reason } from "../../lib/base/reason.ts";
import type { RestoreCheckSpec } from "../../proto/gen/batuta/durability_pb.ts";
import type { ClusterMaintenanceSpec } from "../../proto/gen/batuta/maintenance_pb.ts";
import { BackupReason } from "../reasons/backup.ts";
import { RolloutReason } from "../reasons/rollout.ts";
import { detailsOf } from "./pause.ts";

/**
 * After a state restore, blocks even a change that has started: until the machine has been read, and
 * until the pause of the restore has ended. That pause has no end time and no exceptions.
 */
export function findRestoreReason(
  check: RestoreCheckSpec | undefined,
  maintenance: ClusterMaintenanceSpec | undefined,
  machine: string,
): Reason | undefined {
  if (check === undefined) return undefined;
  if (check.pending.includes(machine)) return RolloutReason.WaitingForRestoreCheck();
  // The quorum and the workers' routes cannot be judged without that control plane.
  if (check.hasUnlistedEtcdMember) {
    return BackupReason.MembersNotReadopted(check.cluster, check.unlisted);
  }
  if (check.isResumed) {
    const isEtcdMissing = check.etcdMembers?.isListed === false;
    return isEtcdMissing ? BackupReason.EtcdNotFoundAfterRestore(check.cluster) : undefined;
  }
  const { pause } = maintenance ?? {};
  if (pause === undefined || pause.until !== undefined || pause.except.includes(machine)) {
    return undefined;
  }
  return RolloutReason.ClusterPaused(...detailsOf(pause));
}
