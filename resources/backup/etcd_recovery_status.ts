// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The EtcdRecoveryStatus resource, which reports the progress of an etcd restore or quorum
 * recovery.
 *
 * @module
 */

import type { Reason } from "../../base/reason.ts";
import { defineResource, type Resource } from "../../cosi/resource.ts";
import {
  EtcdRecoveryStatusSpec_Phase as Phase,
  EtcdRecoveryStatusSpecSchema,
} from "../../proto/gen/batuta/recovery_pb.ts";
import { BackupReason } from "../reasons/backup.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The progress of an etcd restore or quorum recovery; the ID is the cluster's name. */
export const EtcdRecoveryStatus = defineResource({
  type: "EtcdRecoveryStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: EtcdRecoveryStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** Whether etcd is being restored. Member health must be ignored during that time. */
export function isRecovering(status: Resource<typeof EtcdRecoveryStatus> | undefined): boolean {
  const phase = status?.spec.phase;
  return phase === Phase.SAVING || phase === Phase.WIPING || phase === Phase.RESTORING;
}

/** The reason that blocks other operations on the cluster's machines during a restore, if any. */
export function recoveryLockOf(
  status: Resource<typeof EtcdRecoveryStatus> | undefined,
): Reason | undefined {
  return isRecovering(status) ? BackupReason.EtcdRestoreInProgress() : undefined;
}

/** The backups that restores made of the data that they replaced, oldest first. */
export function safetyCopiesOf(status: Resource<typeof EtcdRecoveryStatus> | undefined): string[] {
  const { earlierSaved = [], saved = "" } = status?.spec ?? {};
  return saved === "" ? earlierSaved : [...earlierSaved, saved];
}

/** Whether a restore has started and not ended. Unlike a lock, it lasts until all members joined. */
export function isRestoring(phase = Phase.NONE): boolean {
  return phase > Phase.NONE && phase < Phase.DONE;
}
