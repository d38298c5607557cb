// SPDX-License-Identifier: AGPL-3.0-or-later

/** The schedule and the last backup of every cluster. @module */

import { backupIntervalMs, EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Card } from "../../core/parts/card.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { formatDurationField } from "../cluster/duration_field.ts";
import { type BackupResult, LastBackup, useLastBackups } from "./last_backup.tsx";

interface Row extends BackupResult {
  readonly id: string;
  /** 0 without a schedule. */
  readonly intervalSeconds: number;
}

const COLUMNS: readonly Column<Row>[] = [
  { title: "Cluster", cell: ({ id }) => id, sort: ({ id }) => id, width: 100 },
  {
    title: "Last backup",
    cell: (row) => <LastBackup {...row} />,
    sort: ({ lastMs }) => lastMs ?? 0,
  },
  {
    title: "Schedule",
    cell: (row) =>
      row.intervalSeconds ? `every ${formatDurationField(row.intervalSeconds)}` : "none",
    isSpare: true,
  },
  { title: "Error", cell: ({ error }) => error, grow: 3, isSpare: true },
];

/** Renders nothing without clusters. While the store fails, each cluster would repeat its error. */
export function ClusterBackups({ isStoreFailing }: { readonly isStoreFailing: boolean }) {
  const { navigate } = useHost();
  const lastBackupOf = useLastBackups();
  const statuses = new Map(
    useResources(EtcdBackupStatus).value?.map(({ metadata, spec }) => [metadata.id, spec]),
  );
  const rows = useResources(Cluster).value?.map(({ metadata: { id }, spec }): Row => ({
    id,
    intervalSeconds: backupIntervalMs(spec, statuses.get(id)) / 1000,
    ...lastBackupOf(id),
  })) ?? [];
  return rows.length > 0 && (
    <Card title="Clusters" summary="open a cluster to schedule or restore its backups" flush>
      <Table
        label="Backups by cluster"
        rows={rows}
        idOf={({ id }) =>
          id}
        columns={isStoreFailing ? COLUMNS.slice(0, -1) : COLUMNS}
        onOpen={({ id }) =>
          navigate(path`/clusters/${id}?tab=backups`)}
      />
    </Card>
  );
}
