// SPDX-License-Identifier: AGPL-3.0-or-later

/** The last etcd backup of each cluster, for lists. @module */

import { useMemo } from "react";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Time } from "../../core/parts/text.tsx";

/** The time of a cluster's last backup, and the error of its last attempt. */
export interface BackupResult {
  /** 0 without a backup, and `undefined` while the statuses are not known. */
  readonly lastMs: number | undefined;
  readonly error: string;
}

/** Looks up a cluster by name. */
export type LastBackupOf = (cluster: string) => BackupResult;

/** Watches the backup statuses of all clusters. */
export function useLastBackups(): LastBackupOf {
  const statuses = useResources(EtcdBackupStatus).value;
  return useMemo(() => {
    const specs = new Map(statuses?.map(({ metadata, spec }) => [metadata.id, spec]));
    return (cluster) => ({
      lastMs: statuses && instantMs(specs.get(cluster)?.lastBackupTime),
      error: specs.get(cluster)?.error ?? "",
    });
  }, [statuses]);
}

/** Shows the age of the last backup, unless the last attempt failed. */
export function LastBackup({ lastMs, error }: BackupResult) {
  if (error) return <Badge tone="attention">failed</Badge>;
  return lastMs === 0 ? <Badge tone="offline">never</Badge> : <Time ms={lastMs ?? 0} />;
}
