// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells a leader and its successor from two replicas. Both are ready until the former leader's probe
 * has failed, or until Kubernetes has noticed that its node is down.
 *
 * @module
 */

import type { RolloutContext, Workload } from "./facts.ts";
import type { Replica } from "./replicas.ts";

/** The pods of a node that is down stay ready for at most this long, in ms. */
const STALE_READY_MS = 60_000;

/** Since when two replicas are ready; 0 if that has lasted too long for a change of the leader. */
export function overlapSinceMsOf(pods: readonly Replica[], nowMs: number): number {
  const [, sinceMs = 0] = pods.filter(({ isReady }) => isReady)
    .map(({ readyChangedMs }) => readyChangedMs).sort((left, right) => left - right);
  return nowMs - sinceMs <= STALE_READY_MS ? sinceMs : 0;
}

/**
 * Whether the second replica has taken the place of exactly one other, which stopped being ready just
 * afterwards, without a change or a crash. A replica that was ready only for a moment is no successor.
 */
export function hasHandedOver(
  { record: { overlapSinceMs }, pods }: Workload,
  { changed, cluster }: RolloutContext,
): boolean {
  if (overlapSinceMs === 0) return false;
  const [successor, twin] = pods.filter(({ isReady }) => isReady);
  const [former, another] = pods.filter(({ isReady, createdMs, readyChangedMs }) =>
    !isReady && createdMs < overlapSinceMs && readyChangedMs >= overlapSinceMs
  );
  if (!successor || !former || twin || another) return false;
  const { node, reason, hasRestarted, readyChangedMs } = former;
  const follows = successor.readyChangedMs >= overlapSinceMs &&
    readyChangedMs - overlapSinceMs <= STALE_READY_MS;
  const isNodeDown = cluster.nodes.some((each) => each.name === node && !each.isReady);
  return follows && !changed.has(node) && (isNodeDown || reason === "" && !hasRestarted);
}
