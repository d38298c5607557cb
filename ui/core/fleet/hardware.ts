// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the hardware of a machine by its labels. @module */

import { formatDiskSize } from "../../../resources/machine/disks.ts";
import { labelOf } from "./filter.ts";
import type { MachineRow } from "./row.ts";

/** Describes a machine by its hardware labels, such as "4 cores · 8 GiB". */
export function hardwareOf(row: MachineRow, ...labels: readonly string[]): string {
  return labels.flatMap((name) => {
    const value = labelOf(row, name);
    if (!value) return [];
    if (name === "storage") return storageOf(row);
    return name === "cores" ? `${value} cores` : value.replace(/(?=[KMGT]iB$)/, " ");
  }).join(" · ");
}

/** The label counts GiB, but every page and plan gives the sizes of disks in GB. */
export function storageOf(row: MachineRow): string {
  const value = labelOf(row, "storage") ?? "";
  const [, gib] = /^(\d+)GiB$/.exec(value) ?? [];
  return gib === undefined ? value : formatDiskSize(BigInt(gib) << 30n);
}
