// SPDX-License-Identifier: AGPL-3.0-or-later

/** An etcd restore and its status. @module */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  EtcdRecoverySpecSchema,
  EtcdRecoveryStatusSpec_Phase as Phase,
  EtcdRecoveryStatusSpecSchema,
} from "../../proto/gen/batuta/recovery_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_CLUSTER } from "../permissions.ts";

const reader = readBy("backup.EtcdRecoveryStatusController");

/**
 * Requests an etcd restore or quorum recovery; the ID is the cluster's name. It is not persisted,
 * so that an unhandled request cannot wipe machines after a later restart.
 */
export const EtcdRecovery = defineResource({
  type: "EtcdRecoveries.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: EtcdRecoverySpecSchema,
  writer: "clients",
  permissions: { ...OF_CLUSTER, write: "Admin" },
  access: writable(EtcdRecoverySpecSchema, {
    reader,
    fields: {
      request: reader,
      snapshot: reader,
      source: reader,
      without: reader,
      dryRun: reader,
      noCopy: reader,
      isLatest: reader,
      restart: reader,
      namesButtons: reader,
    },
  }),
  ephemeral: true,
});

// The EtcdRecoveryStatus resource, which reports the progress of an etcd restore or quorum
// recovery.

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

/** The backups that restores made of the data that they replaced, oldest first. */
export function safetyCopiesOf(status: Resource<typeof EtcdRecoveryStatus> | undefined): string[] {
  const { earlierSaved = [], saved = "" } = status?.spec ?? {};
  return saved === "" ? earlierSaved : [...earlierSaved, saved];
}

/**
 * Marks the safety copies that the status names. A backup location has no mark for those that
 * releases up to 0.7.0 saved.
 */
export function markSafetyCopies<T extends { readonly name: string }>(
  backups: readonly T[],
  status: Resource<typeof EtcdRecoveryStatus> | undefined,
): (T & { readonly isSafetyCopy?: boolean })[] {
  const copies = safetyCopiesOf(status);
  return backups.map((each) => copies.includes(each.name) ? { ...each, isSafetyCopy: true } : each);
}

/** Whether a restore has started and not ended. Unlike a lock, it lasts until all members joined. */
export function isRestoring(phase = Phase.NONE): boolean {
  return phase > Phase.NONE && phase < Phase.DONE;
}
