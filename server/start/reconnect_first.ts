// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a large fleet reconnect after a server start, before the other controllers begin.
 *
 * Every controller that changes a machine or a cluster waits. When they start, a machine without a
 * session may still have its stored status, as right after the start of a small fleet.
 *
 * @module
 */

import type { StartupOptions, StartupScope } from "../../cosi/engine/startup.ts";

/** A smaller fleet reconnects within seconds in any order. */
const LARGE_FLEET = 100;

/** The time limit, in ms. Unreachable machines must not hold back the controllers for long. */
const LIMIT = { minMs: 10_000, perMachineMs: 20, maxMs: 60_000 };

/** The controllers that run while machines reconnect. */
export const RECONNECTING: Readonly<Record<string, StartupScope>> = {
  // These restore what exists only in memory.
  "auth.IdentityStatusController": "all",
  "auth.ServiceAccountStatusController": "all",
  "cluster.LoadBalancerStatusController": "all",
  "engine.Destroyer": "all",
  "engine.StatusPublisher": "all",
  "kubernetes.SessionController": "all",
  "kubernetes.StatusController": "all",
  "link.PeerController": "all",
  "system.BackendStatusController": "all",
  "talos.SessionController": "all",
  "talos.SessionStatusController": "all",
  // A member's status is checked when its session connects or fails. Checked earlier, it would
  // report the machine as unreachable only because the session still waits for its turn.
  "cluster.ClusterMachineStatusController": "changes",
  "cluster.ClusterStatusController": "changes",
  "cluster.ControlPlaneStatusController": "changes",
  "cluster.MachineSetStatusController": "changes",
  "machine.MachineController": "changes",
  "machine.MachineStatusController": "changes",
};

/** The engine's startup phase for a fleet of this size; none for a small fleet. */
export function reconnectFirst(
  machines: number,
  isBusy: () => boolean,
): StartupOptions | undefined {
  if (machines < LARGE_FLEET) return undefined;
  return {
    scopeOf: (controller) => RECONNECTING[controller] ?? "nothing",
    isBusy,
    maxMs: Math.min(LIMIT.minMs + machines * LIMIT.perMachineMs, LIMIT.maxMs),
  };
}
