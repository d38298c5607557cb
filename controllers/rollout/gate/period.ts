// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The stabilization period that a change needs, and the part of it in which probes may run.
 *
 * The effect table gives the impact of a change, which is stored with the applied configuration and
 * selects the period. An unknown or contradicted impact gets the full period.
 *
 * @module
 */

import type { ClusterMaintenanceSpec } from "../../../proto/gen/batuta/maintenance_pb.ts";
import {
  stabilizationMsOf,
  WORKER_STABILIZATION_MS,
} from "../../../resources/maintenance/timings.ts";
import type { Impact } from "../../../talos/config/effects/effect.ts";
import type { Observation } from "../../safety/evidence/checks.ts";
import { FRESH_MS } from "../../safety/timers.ts";

/**
 * Default stabilization period after a change that restarts nothing, such as a node label. It covers
 * one kubelet health check by Talos.
 *
 * @limit Rollouts
 */
const SHORT_STABILIZATION_MS = 5_000;

/** The stabilization period after a change. A period that the user has set holds for every change. */
export function periodMsOf(
  maintenance: ClusterMaintenanceSpec | undefined,
  isControlPlane: boolean,
  impact: Impact,
): number {
  if (impact === "any" || maintenance?.controlPlaneWatch) {
    return stabilizationMsOf(maintenance, isControlPlane);
  }
  return impact === "kubelet" ? WORKER_STABILIZATION_MS : SHORT_STABILIZATION_MS;
}

/** Identifies the running components that a change with this impact must not restart. */
export function unaffectedInstancesOf({ instances }: Observation, impact: Impact): string {
  if (impact === "any") return "";
  return JSON.stringify(impact === "kubelet" ? { ...instances, kubelet: "" } : instances);
}

/**
 * For how long before the end of the period probes may run, so that their results are fresh at its
 * end. The checks prove that a kubelet runs its new settings. Other settings get the whole period of
 * a worker to take effect.
 */
export function probeOverlapMsOf(periodMs: number, impact: Impact): number {
  const takesEffectMs = impact === "any" ? WORKER_STABILIZATION_MS : SHORT_STABILIZATION_MS;
  return Math.max(0, Math.min(FRESH_MS, periodMs - takesEffectMs));
}
