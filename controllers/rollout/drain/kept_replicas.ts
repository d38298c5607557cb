// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the ready replicas that a node must not lose, whatever the change. The plan names them, and
 * the drain keeps them, by this one function.
 *
 * @module
 */

import { TrackedWorkload_Pin as Pin } from "../../../proto/gen/batuta/drain_pb.ts";
import type { ClusterContext, DrainRequest, Workload } from "./facts.ts";
import type { Replica } from "./replicas.ts";
import { isStandby } from "./standbys.ts";
import { findScaleError, isCrashLooping } from "./tracking.ts";

/** Replicas that stay until their workload is repaired, or its downtime is accepted. */
export interface KeptReplicas {
  /**
   * - `last`: the workload wants several replicas, and has one that is ready.
   * - `ordered`: their StatefulSet would not create them again before an earlier member is ready.
   * - `cannotStart`: no replica would be left, because a new pod lacks an object.
   */
  readonly cause: "last" | "ordered" | "cannotStart";
  readonly pods: readonly Replica[];
}

type Context = ClusterContext & Pick<DrainRequest, "kind">;

/** For a drain that evicts all pods of its node. */
export function findKeptReplicas(workload: Workload, context: Context): KeptReplicas | undefined {
  const { record, pods } = workload;
  if (context.cluster.nodes.length < 2) return undefined;
  const ready = pods.filter((pod) => pod.isReady && !isCrashLooping(pod, context));
  if (ready.length === 0) return undefined;
  if (ready.length === 1 && isDegraded(workload, ready, context)) {
    return { cause: "last", pods: ready };
  }
  const unready = pods.filter((pod) => !ready.includes(pod) && !isStandby(pod, context));
  // After an eviction, the rule waits for the replacement instead.
  const blocked = record.expectedReady > 0 ? [] : listLaterMembers(ready, unready, context);
  if (blocked.length > 0) return { cause: "ordered", pods: blocked };
  const goTogether = !record.isReplicated || (record.pin !== Pin.NONE && !record.isSpread);
  return goTogether && context.cluster.missing?.has(record.name)
    ? { cause: "cannotStart", pods: ready }
    : undefined;
}

/** Those of `members` that an ordered StatefulSet creates only while all of `earlier` are ready. */
export function listLaterMembers(
  members: readonly Replica[],
  earlier: readonly Replica[],
  { cluster }: ClusterContext,
): Replica[] {
  if (!cluster.desired.get(members[0]?.workload ?? "")?.isOrdered) return [];
  const first = Math.min(...earlier.map(ordinalOf));
  return members.filter((pod) => ordinalOf(pod) > first);
}

/** Whether a workload that has had one ready replica from the start should have another. */
function isDegraded(
  { record, pods }: Workload,
  ready: readonly Replica[],
  context: Context,
): boolean {
  const wantsOne = record.wanted < 2 && !findScaleError(record, context);
  if (record.isReplicated || wantsOne) return false;
  const others = pods.filter((pod) => !ready.includes(pod));
  if (others.some((pod) => isStandby(pod, context))) return false;
  // Replicas that share a node and cannot move go down with it, also when they are healthy.
  if (record.pin !== Pin.NONE && others.some(({ node }) => node === ready[0]?.node)) return false;
  // No repair gives a second replica to a cluster that has one place for it, or that shrinks.
  const hasOnePlace = context.kind === "departure" ||
    (record.pin !== Pin.NONE && record.pin !== Pin.LOCAL_VOLUME);
  return !(hasOnePlace && others.length > 0 && others.every((pod) => pod.isUnschedulable));
}

/** A StatefulSet names its pods by their ordinals. */
function ordinalOf({ name }: Replica): number {
  return Number(name.slice(name.lastIndexOf("-") + 1));
}
