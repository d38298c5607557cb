// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records the workloads of a cluster, and decides which of them cannot move. A rollout does that
 * before its first machine changes, because the change itself can take their room.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { Placement, PlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";
import {
  capacityFor,
  findFreeRoom,
  listBlockersElsewhere,
  type ReserveRoom,
} from "../../../adapters/kubernetes/room.ts";
import type { Steps } from "../../../lib/base/steps.ts";
import {
  type TrackedWorkload,
  TrackedWorkload_Pin as Pin,
  TrackedWorkloadSchema,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { predictRefusal } from "./pod_budgets.ts";
import { type ClusterPods, countWanted, isStorage, type Replica } from "./replicas.ts";

/** The records of those of these workloads that have a ready replica. */
export function* takeBaselineInSteps(
  cluster: ClusterPods,
  names: Iterable<string>,
): Steps<TrackedWorkload[]> {
  const workloads = [...names].map((name) =>
    cluster.replicas.get(name)?.filter(({ isReady }) => isReady) ?? []
  );
  const pins = yield* findPins(cluster, workloads);
  const records: TrackedWorkload[] = [];
  for (const ready of workloads) {
    const [first] = ready;
    if (first === undefined) continue;
    const startsMs = ready.map(({ startMs }) => startMs).filter((ms) => ms > 0);
    records.push(create(TrackedWorkloadSchema, {
      name: first.workload,
      apiVersion: first.apiVersion,
      revision: first.revision,
      wanted: countWanted(first.workload, cluster),
      pin: pins.get(first.workload) ?? Pin.NONE,
      isReplicated: ready.length > 1,
      isSpread: countNodes(ready) > 1,
      hasStrictBudget: predictRefusal(cluster.budgets, first) !== undefined,
      capacity: capacityFor(first, cluster.nodes),
      startMs: startsMs.length > 0 ? Math.min(...startsMs) : 0,
    }));
    yield;
  }
  return records;
}

/** Whether a workload, as `KIND NAMESPACE/NAME`, is among those that a user has named. */
export function isAmong(workload: string, names: readonly string[]): boolean {
  return names.includes(withoutKind(workload));
}

/** The `NAMESPACE/NAME` of a workload. */
export function withoutKind(workload: string): string {
  return workload.slice(workload.indexOf(" ") + 1);
}

/** A pod without a node counts as one more. */
export function countNodes(pods: readonly PlacementPod[]): number {
  return new Set(pods.map(({ node }) => node)).size;
}

/** Several replicas on one node get the free room first, because one of them must move. */
export function byNeedForRoom(left: readonly Replica[], right: readonly Replica[]): number {
  const rankOf = (pods: readonly Replica[]): number =>
    pods.length > 1 && countNodes(pods) === 1 ? 0 : 1;
  return rankOf(left) - rankOf(right);
}

/** Simulates the drain of each node by itself. */
function* findPins(cluster: ClusterPods, workloads: readonly Replica[][]): Steps<Map<string, Pin>> {
  const pins = new Map<string, Pin>();
  const beginReservations = findFreeRoom(cluster);
  for (
    const pods of Map.groupBy(workloads.toSorted(byNeedForRoom).flat(), ({ node }) => node).values()
  ) {
    yield;
    const reserve = beginReservations();
    for (const pod of pods) {
      if (!pins.get(pod.workload)) pins.set(pod.workload, pinOf(pod, cluster, reserve));
    }
  }
  return pins;
}

function pinOf(pod: Replica, { nodes }: Placement, reserve: ReserveRoom): Pin {
  if (isStorage(pod)) return Pin.STORAGE;
  if (pod.sharesNode) return Pin.SHARED_NODE;
  if (reserve(pod)) return Pin.NONE;
  const blockers = listBlockersElsewhere(pod, nodes);
  if (blockers.includes(undefined)) return Pin.NO_ROOM;
  if (blockers.includes("volume")) return Pin.LOCAL_VOLUME;
  return blockers.includes("selector") ? Pin.NODE_SELECTOR : Pin.NO_ROOM;
}
