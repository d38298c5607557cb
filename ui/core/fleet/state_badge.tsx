// SPDX-License-Identifier: AGPL-3.0-or-later

import { Badge } from "../parts/badge.tsx";
import { type MachineRow, statusWordOf } from "./row.ts";

/** Shows the state of a machine. One that is out of service, or soon will be, is not green. */
export function StateBadge({ row }: { row: MachineRow }) {
  const tone = row.state === "running" && (row.cordon !== "" || row.isRebootRequested)
    ? "changing"
    : row.state;
  return <Badge tone={tone}>{statusWordOf(row)}</Badge>;
}
