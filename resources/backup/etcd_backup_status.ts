// SPDX-License-Identifier: AGPL-3.0-or-later

/** The status of a cluster's etcd backups. @module */

import { defineResource, instantMs, type Resource } from "../../cosi/resource.ts";
import { EtcdBackupStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { OF_CLUSTER } from "../permissions.ts";
import type { ClusterSpec, EtcdBackupStatusSpec } from "../../proto/gen/omni/specs_pb.ts";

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
