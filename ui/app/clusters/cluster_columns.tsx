// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the Clusters page. @module */

import { Badge, Meter } from "../../core/parts/badge.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { LastBackup, type LastBackupOf } from "../backup_store/last_backup.tsx";
import { formatHealthyCount } from "../cluster/health.ts";
import { ShareBar } from "../usage/share_bar.tsx";
import { useUsage } from "../usage/usage_hook.ts";
import type { ClusterRow } from "./cluster_rows.ts";

/** Each cluster's usage is a subscription that samples its machines, so long lists omit it. */
const MAX_CLUSTERS_WITH_USAGE = 12;

function Usage({ id, of }: { readonly id: string; readonly of: "cpu" | "memory" }) {
  const last = useUsage("cluster", id).value?.history.at(-1);
  const label = `${of === "cpu" ? "CPU" : "Memory"} of ${id}`;
  return <ShareBar label={label} used={last?.[of]} capacity={last?.[`${of}Capacity`]} />;
}

const USAGE: readonly Column<ClusterRow>[] = [
  { title: "CPU", isSpare: true, cell: ({ id }) => <Usage id={id} of="cpu" />, width: 100 },
  { title: "Memory", isSpare: true, cell: ({ id }) => <Usage id={id} of="memory" />, width: 100 },
];

const HEALTH: readonly Column<ClusterRow>[] = [
  {
    title: "Name",
    cell: (row) => (
      <strong>
        <Text value={row.id} />
      </strong>
    ),
    sort: (row) => row.id,
    width: 140,
  },
  {
    title: "State",
    cell: (row) => <Badge pill tone={row.health.tone}>{row.health.word}</Badge>,
    sort: (row) => row.rank,
    width: 140,
    grow: 1.1,
  },
  {
    title: "Healthy",
    isSpare: true,
    cell: ({ machines, health }) => (
      <span className="with-meter">
        <Meter
          label="Healthy machines"
          tone={health.tone}
          value={machines?.healthy ?? 0}
          max={Math.max(machines?.total ?? 0, machines?.requested ?? 0)}
        />
        {formatHealthyCount(machines)}
      </span>
    ),
    sort: (row) => row.machines?.total ?? 0,
    width: 170,
  },
  {
    title: "Talos",
    isSpare: true,
    cell: (row) => row.spec.talosVersion,
    sort: (row) => row.spec.talosVersion,
    width: 80,
    grow: 0,
  },
  {
    title: "Kubernetes",
    isSpare: true,
    cell: (row) => row.spec.kubernetesVersion,
    sort: (row) => row.spec.kubernetesVersion,
    width: 110,
    grow: 0,
  },
];

const DETAILS: Column<ClusterRow> = {
  title: "Details",
  isSpare: true,
  cell: (row) => row.remarks,
  width: 160,
  grow: 2,
};

/** Returns the columns for a list. "Details" is omitted while it would be empty. */
export function columnsOf(
  rows: readonly ClusterRow[],
  lastBackupOf: LastBackupOf,
): Column<ClusterRow>[] {
  return [
    ...HEALTH,
    ...rows.some(({ remarks }) => remarks !== "") ? [DETAILS] : [],
    ...rows.length <= MAX_CLUSTERS_WITH_USAGE ? USAGE : [],
    {
      title: "Last backup",
      isSpare: true,
      cell: ({ id }) => <LastBackup {...lastBackupOf(id)} />,
      sort: ({ id }) => lastBackupOf(id).lastMs ?? 0,
      width: 120,
      grow: 0,
    },
  ];
}
