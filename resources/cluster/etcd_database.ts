// SPDX-License-Identifier: AGPL-3.0-or-later

/** The databases of a cluster's etcd, and their defragmentation. @module */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  EtcdDatabaseStatusSpecSchema,
  EtcdDefragmentationSpecSchema,
  EtcdDefragmentationStatusSpecSchema,
} from "../../proto/gen/batuta/etcd_database_pb.ts";
import { writableFor } from "../access.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The alarms and database sizes of a cluster's etcd; the ID is the cluster's name. */
export const EtcdDatabaseStatus = defineResource({
  type: "EtcdDatabaseStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: EtcdDatabaseStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/**
 * Requests or cancels a defragmentation of a cluster's etcd; the ID is the cluster's name. The
 * server copies the request into the status, where it outlasts a restart.
 */
export const EtcdDefragmentation = defineResource({
  type: "EtcdDefragmentations.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: EtcdDefragmentationSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writableFor(EtcdDefragmentationSpecSchema, "etcd.DefragmentationController"),
  ephemeral: true,
});

/** The present and the last defragmentation of a cluster's etcd; the ID is the cluster's name. */
export const EtcdDefragmentationStatus = defineResource({
  type: "EtcdDefragmentationStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: EtcdDefragmentationStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** Whether etcd has an alarm. One member's alarm makes all members refuse writes. */
export function refusesWrites(status: Resource<typeof EtcdDatabaseStatus> | undefined): boolean {
  return (status?.spec.alarms.length ?? 0) > 0;
}

/** The alarm of a database that has reached its quota. Its member still votes and serves reads. */
export const NOSPACE = "NOSPACE";

/** Whether an alarm says that a member's data may be wrong, or its errors are of unknown origin. */
export function mayBeCorrupt({ memberId, errors, alarms }: {
  readonly memberId: bigint;
  readonly errors: readonly string[];
  readonly alarms?: readonly { readonly memberId: bigint; readonly type: string }[] | undefined;
}): boolean {
  return alarms?.some((alarm) => alarm.memberId === memberId && alarm.type !== NOSPACE) ??
    errors.length > 0;
}
