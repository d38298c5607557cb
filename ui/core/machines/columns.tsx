// SPDX-License-Identifier: AGPL-3.0-or-later

/** The columns of the machine table and of its CSV export. @module */

import { labelOf } from "../fleet/filter.ts";
import { hardwareOf } from "../fleet/hardware.ts";
import { type MachineRow, reasonOf, stateWord } from "../fleet/row.ts";
import { StateBadge } from "../fleet/state_badge.tsx";
import { weightOf } from "../fleet/summary.ts";
import { type Column, LongText } from "../parts/table.tsx";
import { Text, Time } from "../parts/text.tsx";
import { csv } from "../text/safe.ts";
import { talosColumn } from "./talos_column.ts";

function plain(
  title: string,
  width: number,
  grow: number,
  text: (row: MachineRow) => string,
): Column<MachineRow> {
  return { title, width, grow, cell: text, sort: text };
}

/** Returns the default columns, plus one column for each label. */
export function columnsOf(
  labels: readonly string[],
  hasReasons: boolean,
  hasTargets: boolean,
): Column<MachineRow>[] {
  return [
    {
      ...plain("Name", 170, 2, (row) => row.name),
      cell: (row) => (
        <strong>
          <Text value={row.name} />
        </strong>
      ),
    },
    {
      title: "State",
      width: 140,
      grow: 0,
      cell: (row) => <StateBadge row={row} />,
      sort: weightOf,
    },
    { ...plain("Cluster", 130, 1, (row) => row.cluster), isSpare: true },
    {
      ...plain("Role", 116, 0, (row) => row.isLocked ? `${row.role}, locked` : row.role),
      isSpare: true,
    },
    ...labels.map((name) =>
      plain(name, 100, 1, (row) => labelOf(row, name)?.replace(/^$/, "✓") ?? "")
    ),
    ...hasReasons
      ? [{
        ...plain("Reason", 300, 6, (row) => row.reason),
        cell: (row: MachineRow) => <LongText value={reasonOf(row)} />,
        isSpare: true,
      }]
      : [],
    talosColumn(hasTargets),
    { title: "Address", isSpare: true, cell: (row) => row.addresses.split(" ", 1)[0] },
    {
      title: "Hardware",
      width: 150,
      isSpare: true,
      cell: (row) => hardwareOf(row, "cores", "mem"),
    },
    {
      title: "Last seen",
      width: 108,
      isSpare: true,
      grow: 0,
      cell: (row) =>
        row.isConnected ? <span className="muted">now</span> : <Time ms={row.sinceMs} />,
      sort: (row) => row.isConnected ? Number.MAX_VALUE : row.sinceMs,
    },
  ];
}

const EXPORTED = [
  "name",
  "id",
  "cluster",
  "role",
  "reason",
  "talos",
  "addresses",
  "serial",
] as const;

/** Returns CSV with a byte order mark, so that spreadsheets detect UTF-8. */
export function exportOf(rows: readonly MachineRow[], labels: readonly string[]): string {
  return "\ufeff" + csv([
    [...EXPORTED, "state", "since", ...labels],
    ...rows.map((row) => [
      ...EXPORTED.map((field) => row[field]),
      stateWord(row.state),
      row.sinceMs > 0 ? new Date(row.sinceMs).toISOString() : "",
      ...labels.map((name) => labelOf(row, name)?.replace(/^$/, "✓") ?? ""),
    ]),
  ]);
}
