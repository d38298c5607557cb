// SPDX-License-Identifier: AGPL-3.0-or-later

/** How long changes of a cluster's machines are watched. @module */

import { parseDuration } from "../../lang/duration.ts";
import type { ClusterMaintenanceSpec } from "../../proto/gen/batuta/maintenance_pb.ts";

/** Talos's own default. */
const TRIAL_MS = 60_000;

/** A kubelet looks for other static pods every 20 seconds. */
const CONTROL_PLANE_WATCH_MS = 25_000;

/** A duration that the rules have let in; `undefined` for an empty one. */
export function findMs(text = ""): number | undefined {
  const seconds = parseDuration(text.trim());
  return seconds === undefined ? undefined : Math.round(seconds * 1000);
}

/** After how long a machine takes back a change of its network that is not confirmed; 0 for never. */
export function trialMsOf(maintenance: ClusterMaintenanceSpec | undefined): number {
  return findMs(maintenance?.networkTrial) ?? TRIAL_MS;
}

/** How long a control plane is watched after a change without a reboot, before the next one's turn. */
export function controlPlaneWatchMsOf(maintenance: ClusterMaintenanceSpec | undefined): number {
  return findMs(maintenance?.controlPlaneWatch) ?? CONTROL_PLANE_WATCH_MS;
}
