// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A cluster's try mode timeout and health gate stabilization period, with their defaults. The drain
 * timeout is in `resources/cluster/settings.ts`.
 *
 * @module
 */

import { parseDuration } from "../../lib/lang/duration.ts";
import type { ClusterMaintenanceSpec } from "../../proto/gen/batuta/maintenance_pb.ts";

/** Default timeout of try mode. It is the same as in Talos. @limit Rollouts */
const TRIAL_MS = 60_000;

/**
 * Default stabilization period of a control plane. It exceeds the 15-second interval at which Talos
 * polls static pod statuses.
 *
 * @limit Rollouts
 */
const CONTROL_PLANE_WATCH_MS = 25_000;

/**
 * Stabilization period of a worker, and the default after a change of only the kubelet. It covers two
 * kubelet health checks by Talos and one renewal of the node lease.
 *
 * @limit Rollouts
 */
export const WORKER_STABILIZATION_MS = 10_000;

/** Parses a validated duration; `undefined` for an empty one. */
export function findMs(text = ""): number | undefined {
  const seconds = parseDuration(text);
  return seconds === undefined ? undefined : Math.round(seconds * 1000);
}

/** The time after which Talos rolls back an unconfirmed network change; 0 disables try mode. */
export function trialMsOf(maintenance: ClusterMaintenanceSpec | undefined): number {
  return Math.round(findMs(maintenance?.networkTrial) ?? TRIAL_MS);
}

/** The stabilization period of a control plane. */
export function controlPlaneWatchMsOf(maintenance: ClusterMaintenanceSpec | undefined): number {
  return findMs(maintenance?.controlPlaneWatch) ?? CONTROL_PLANE_WATCH_MS;
}

/** How long a changed machine must stay healthy. A worker never needs longer than a control plane. */
export function stabilizationMsOf(
  maintenance: ClusterMaintenanceSpec | undefined,
  isControlPlane: boolean,
): number {
  const controlPlaneMs = controlPlaneWatchMsOf(maintenance);
  return isControlPlane ? controlPlaneMs : Math.min(controlPlaneMs, WORKER_STABILIZATION_MS);
}
