// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos column that the tables of machines share. @module */

import { type MachineRow, talosOf } from "../fleet/row.ts";
import type { Column } from "../parts/table.tsx";

/** Whether a list needs room for a target version. */
export function hasTargets(rows: readonly MachineRow[] = []): boolean {
  return rows.some(({ targetTalos }) => targetTalos !== "");
}

/** The column of the running Talos version and its target. */
export function talosColumn(isWide: boolean): Column<MachineRow> {
  const width = isWide ? 140 : 80;
  return { title: "Talos", isSpare: true, width, grow: 0, cell: talosOf, sort: talosOf };
}
