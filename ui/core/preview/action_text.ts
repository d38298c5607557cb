// SPDX-License-Identifier: AGPL-3.0-or-later

/** Words the actions of a preview, with the machines that they affect. @module */

import type { InstallDisk } from "../../../proto/gen/batuta/disk_pb.ts";
import type { Action } from "../../../proto/gen/batuta/preview_pb.ts";
import { formatNumber } from "../text/format.ts";

/** The server's sentence only counts the machines, so their UUIDs follow it. */
export function describeAction({ text, machines, count }: Action): string {
  const unnamed = machines.filter((id) => !text.includes(id));
  if (unnamed.length === 0) return text;
  const more = count > machines.length ? ` and ${formatNumber(count - machines.length)} more` : "";
  return `${text} (${unnamed.join(", ")}${more})`;
}

/** Names the overwritten disks of the machines that no action lists. An action lists at most 100. */
export function describeOtherDisks(
  actions: readonly Action[],
  disks: Readonly<Record<string, InstallDisk>> = {},
): string[] {
  const listed = new Set(actions.flatMap(({ machines, isWarning }) => isWarning ? [] : machines));
  return Object.entries(disks).filter(([id]) => !listed.has(id))
    .map(([id, { path }]) => `Overwrites ${path} of ${id}.`);
}
