// SPDX-License-Identifier: AGPL-3.0-or-later

/** etcd backups: requests, keys and statuses. @module */

import { defineResource, instantMs, type Resource } from "../../lib/cosi/resource.ts";
import {
  type ClusterSpec,
  EtcdBackupEncryptionSpecSchema,
  EtcdBackupOverallStatusSpecSchema,
  EtcdBackupSpecSchema,
  type EtcdBackupStatusSpec,
  EtcdBackupStatusSpecSchema,
  EtcdManualBackupSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER, OF_CLUSTER, OF_SERVER } from "../permissions.ts";
import { writable } from "../access.ts";
import { fulfilled, readBy } from "../field_policy.ts";
import {
  DeletedClusterSpecSchema,
  EtcdBackupKeySpecSchema,
} from "../../proto/gen/batuta/durability_pb.ts";
import type { Cluster } from "../cluster/cluster.ts";

/** An etcd backup in the backup location. */
export const EtcdBackup = defineResource({
  type: "EtcdBackups.omni.sidero.dev",
  namespace: "external",
  schema: EtcdBackupSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Created At", jsonPath: "{.createdat}" }, {
      name: "Snapshot",
      jsonPath: "{.snapshot}",
    }],
  },
  ephemeral: true,
});

/** Requests an immediate etcd backup; the ID is the cluster's name. */
export const EtcdManualBackup = defineResource({
  type: "EtcdManualBackups.omni.sidero.dev",
  namespace: "ephemeral",
  schema: EtcdManualBackupSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(EtcdManualBackupSpecSchema, {
    reader: readBy("backup.EtcdBackupStatusController"),
    fields: { backupAt: fulfilled("only the present moment is taken") },
  }),
  display: {
    printColumns: [{ name: "Backup At", jsonPath: "{.backupat}" }],
  },
  ephemeral: true,
});

/** The key that a cluster's backups are encrypted with; the ID is the cluster's name. */
export const EtcdBackupEncryption = defineResource({
  type: "EtcdBackupEncryptions.omni.sidero.dev",
  namespace: "default",
  schema: EtcdBackupEncryptionSpecSchema,
  writer: "controller",
  access: "hidden",
});

/** A copy of a cluster's backup key and secrets that outlives the cluster; the ID is its UUID. */
export const EtcdBackupKey = defineResource({
  type: "EtcdBackupKeys.batuta.altlinux.org",
  namespace: "default",
  schema: EtcdBackupKeySpecSchema,
  writer: "server/services/backups/retained_keys.ts",
  access: "hidden",
  display: { sensitive: true },
});

/** The last backup of a cluster; the ID is the cluster's name. */
export const EtcdBackupStatus = defineResource({
  type: "EtcdBackupStatuses.omni.sidero.dev",
  namespace: "metrics",
  schema: EtcdBackupStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Status", jsonPath: "{.status}" },
      { name: "Error", jsonPath: "{.error}" },
      { name: "Last Backup", jsonPath: "{.lastbackuptime}" },
      { name: "Last Backup Attempt", jsonPath: "{.lastbackupattempt}" },
    ],
  },
  ephemeral: true,
});

/** Why a cluster with a backup interval is not backed up; `undefined` for any other cluster. */
export function whyScheduleIsOff({ backupConfiguration }: ClusterSpec): string | undefined {
  const { enabled, interval } = backupConfiguration ?? {};
  if (enabled || !interval?.seconds) return undefined;
  return "no etcd backups are scheduled: backupconfiguration has an interval, but not " +
    '"enabled: true"';
}

/** The interval of a cluster's scheduled backups in ms: its own, or the server's. 0 for none. */
export function backupIntervalMs(
  { backupConfiguration: own }: ClusterSpec,
  status: Pick<EtcdBackupStatusSpec, "defaultInterval"> | undefined,
): number {
  return instantMs(own?.enabled ? own.interval : status?.defaultInterval);
}

/**
 * The time after which a cluster's next backup is overdue, in Unix ms: two intervals after the last
 * backup. `Infinity` for a cluster without a schedule.
 */
export function backupOverdueMs(
  { metadata, spec }: Resource<typeof Cluster>,
  status: Resource<typeof EtcdBackupStatus> | undefined,
): number {
  const intervalMs = backupIntervalMs(spec, status?.spec);
  if (intervalMs === 0 && !spec.backupConfiguration?.enabled) return Infinity;
  return instantMs(status?.spec.lastBackupTime ?? metadata.created) + 2 * intervalMs;
}

/** The overall backup status of all clusters; there is only one. */
export const EtcdBackupOverallStatus = defineResource({
  type: "EtcdBackupOverallStatuses.omni.sidero.dev",
  namespace: "metrics",
  schema: EtcdBackupOverallStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Configuration Name", jsonPath: "{.configurationname}" },
      { name: "Configuration Error", jsonPath: "{.configurationerror}" },
      { name: "Last Backup Status", jsonPath: "{.lastbackupstatus.status}" },
      { name: "Last Backup Error", jsonPath: "{.lastbackupstatus.error}" },
      { name: "Last Backup Time", jsonPath: "{.lastbackupstatus.lastbackuptime}" },
      { name: "Configuration Attempt", jsonPath: "{.lastbackupstatus.lastbackupattempt}" },
    ],
  },
  ephemeral: true,
});

/** A deleted cluster whose etcd backups are still kept; the ID is the cluster's UUID. */
export const DeletedCluster = defineResource({
  type: "DeletedClusters.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: DeletedClusterSpecSchema,
  writer: "server/services/backups/deleted_clusters.ts",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Cluster", jsonPath: "{.cluster}" },
      { name: "Expires", jsonPath: "{.expires}" },
    ],
  },
  ephemeral: true,
});
