// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A standby and a broken replica have the same status. So a pod is a standby only if a user has
 * declared that its workload has them, or if its own labels say so.
 *
 * @module
 */

import { RESTARTED_READY_MS } from "../../safety/timers.ts";
import { isAmong } from "./baseline.ts";
import type { ClusterContext } from "./facts.ts";
import type { Replica } from "./replicas.ts";

/** The labels that well-known programs give their own pods while those are healthy standbys. */
const STANDBY_LABELS: readonly Readonly<Record<string, string>>[] = [
  { "vault-active": "false", "vault-sealed": "false" },
  { "openbao-active": "false", "openbao-sealed": "false" },
  // Patroni: by itself, in Spilo, and under Crunchy Data's operator.
  { application: "patroni", role: "replica" },
  { "spilo-role": "replica" },
  { "postgres-operator.crunchydata.com/role": "replica" },
];

/** Whether a user has declared that the workload of a pod has standbys. */
export function hasDeclaredStandbys(pod: Replica, { cluster, standbys }: ClusterContext): boolean {
  return pod.hasStandbys || cluster.desired.get(pod.workload)?.hasStandbys === true ||
    isAmong(pod.workload, standbys);
}

/** Whether a pod runs without an error on a ready node, and is not ready. */
export function looksLikeStandby(pod: Replica, { cluster, nowMs }: ClusterContext): boolean {
  const isBetweenCrashes = pod.lastRunMs < RESTARTED_READY_MS &&
    Math.abs(nowMs - pod.runningSinceMs) < RESTARTED_READY_MS;
  return !pod.isReady && !pod.isDueForEviction && pod.reason === "" && !isBetweenCrashes &&
    cluster.nodes.some(({ name, isReady }) => name === pod.node && isReady);
}

/** Whether a pod is a healthy standby that is declared or recognized. */
export function isStandby(pod: Replica, context: ClusterContext): boolean {
  const isRecognized = (labels: Readonly<Record<string, string>>): boolean =>
    Object.entries(labels).every(([key, value]) => pod.labels[key] === value);
  return looksLikeStandby(pod, context) &&
    (hasDeclaredStandbys(pod, context) || STANDBY_LABELS.some(isRecognized));
}
