// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the planned restart of a machine from an outage. @module */

import type { MachineRow } from "../../core/fleet/row.ts";

/** Shown in place of the health of etcd while a control plane changes as planned. */
export const CONTROL_PLANE_CHANGING = "A control plane is starting or restarting.";

/** Whether some machines are changing, and none has failed or is lost. */
export function isPlannedDowntime(members: readonly Pick<MachineRow, "state">[]): boolean {
  return members.some(({ state }) => state === "changing") &&
    members.every(({ state }) => state !== "attention" && state !== "offline");
}
