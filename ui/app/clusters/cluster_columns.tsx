// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the Clusters page. @module */

import { path } from "../../core/hooks/host.ts";
import { Badge, Meter } from "../../core/parts/badge.tsx";
import { type Column, LongText } from "../../core/parts/table.tsx";
import { Link } from "../../core/parts/text.tsx";
import { LastBackup, type LastBackupOf } from "../backup_store/last_backup.tsx";
import { formatHealthyCount } from "../cluster/health.ts";
import { ShareBar } from "../usage/share_bar.tsx";
import { useUsage } from "../usage/usage_hook.ts";
import type { ClusterRow } from "./cluster_rows.ts";

/** Each cluster's usage is a subscription that samples its machines, so long lists omit it. */
const MAX_CLUSTERS_WITH_USAGE = 12;
const CHARACTER_PX = 7;
const MAX_FITTED_PX = 220;

function Usage({ id, of }: { readonly id: string; readonly of: "cpu" | "memory" }) {
  const last = useUsage("cluster", id).value?.history.at(-1);
  const label = `${of === "cpu" ? "CPU" : "Memory"} of ${id}`;
  return <ShareBar label={label} used={last?.[of]} capacity={last?.[`${of}Capacity`]} />;
}

const USAGE: readonly Column<ClusterRow>[] = [
  { title: "CPU", isSpare: true, cell: ({ id }) => <Usage id={id} of="cpu" />, width: 100 },
  { title: "Memory", isSpare: true, cell: ({ id }) => <Usage id={id} of="memory" />, width: 100 },
];

/** The width in pixels that the longest text needs, within limits. */
function widthFor(texts: readonly string[], least: number, padding: number): number {
  const longest = texts.reduce((most, { length }) => Math.max(most, length), 0);
  return Math.max(least, Math.min(MAX_FITTED_PX, padding + longest * CHARACTER_PX));
}

function healthColumns(rows: readonly ClusterRow[]): Column<ClusterRow>[] {
  const version = (title: string, of: keyof ClusterRow["versions"], least: number) => ({
    title,
    isSpare: true,
    cell: (row: ClusterRow) => row.versions[of],
    sort: (row: ClusterRow) => row.versions[of],
    width: widthFor(rows.map(({ versions }) => versions[of]), least, 24),
    grow: 0,
  });
  return [
    {
      title: "Name",
      cell: ({ id }) => (
        <strong>
          <Link to={path`/clusters/${id}`}>{id}</Link>
        </strong>
      ),
      sort: (row) => row.id,
      width: 110,
    },
    {
      title: "State",
      cell: (row) => <Badge pill tone={row.health.tone}>{row.health.word}</Badge>,
      sort: (row) => row.rank,
      width: widthFor(rows.map(({ health }) => health.word), 120, 56),
      grow: 0,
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
      width: widthFor(rows.map(({ machines }) => formatHealthyCount(machines)), 0, 90),
      grow: 0,
    },
    version("Talos", "talos", 80),
    version("Kubernetes", "kubernetes", 110),
  ];
}

const DETAILS: Column<ClusterRow> = {
  title: "Details",
  isSpare: true,
  cell: (row) => <LongText value={row.remarks} />,
  width: 200,
  grow: 3,
};

function labelsText({ labels }: ClusterRow): string {
  return Object.entries(labels).map(([key, value]) => value === "" ? key : `${key}=${value}`).sort()
    .join(", ");
}

const LABELS: Column<ClusterRow> = {
  title: "Labels",
  isSpare: true,
  cell: (row) => <LongText value={labelsText(row)} />,
  sort: labelsText,
  width: 140,
  grow: 2,
};

/** Returns the columns for a list. "Details" and "Labels" are omitted while they would be empty. */
export function columnsOf(
  rows: readonly ClusterRow[],
  lastBackupOf: LastBackupOf,
): Column<ClusterRow>[] {
  return [
    ...healthColumns(rows),
    ...rows.some(({ remarks }) => remarks !== "") ? [DETAILS] : [],
    ...rows.some(({ labels }) => Object.keys(labels).length > 0) ? [LABELS] : [],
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
