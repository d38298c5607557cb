// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the planned restart of a machine from an outage. @module */

import type { MachineRow } from "../../core/fleet/row.ts";

/** Shown in place of the health of etcd while {@linkcode isControlPlaneChanging} holds. */
export const CONTROL_PLANE_CHANGING = "A control plane is starting or restarting.";

/**
 * Whether control planes are starting, upgrading or rebooting, and none has failed. An unhealthy
 * etcd member is expected during that time. The server ends it with a timeout for each machine.
 */
export function isControlPlaneChanging(members: readonly MachineRow[]): boolean {
  const controlPlanes = members.filter(({ role }) => role === "control plane");
  return controlPlanes.some(({ state, stage }) => state === "changing" && stage !== "ready") &&
    controlPlanes.every(({ state }) => state !== "attention" && state !== "offline");
}

/** Whether some machines are changing, and none has failed or is lost. */
export function isPlannedDowntime(members: readonly Pick<MachineRow, "state">[]): boolean {
  return members.some(({ state }) => state === "changing") &&
    members.every(({ state }) => state !== "attention" && state !== "offline");
}
