// SPDX-License-Identifier: AGPL-3.0-or-later

/** Follows the replicas of one workload through a rollout. @module */

import { capacityFor } from "../../../adapters/kubernetes/room.ts";
import {
  type TrackedWorkload,
  TrackedWorkload_Pin as Pin,
} from "../../../proto/gen/batuta/drain_pb.ts";
import {
  CONTAINER_CREATION_MS,
  REPLICA_START_MS,
  RESTARTED_READY_MS,
  STAYS_READY_MS,
} from "../../safety/timers.ts";
import { countNodes } from "./baseline.ts";
import type { RolloutContext, Workload } from "./facts.ts";
import { countWanted, type Replica } from "./replicas.ts";
import { hasDeclaredStandbys, isStandby } from "./standbys.ts";

/** The nodes' allocatable memory varies by less than this between two kernels. */
const CAPACITY_TOLERANCE = 0.02;

/** Stands for a pod that its controller has not created. */
const MISSING = "missing";

/** Stands for a pod that can start only when its predecessor is gone. */
const TERMINATING = "terminating";

/** The reasons of a pod that waits for others before any of its containers can start. */
const PREPARING = ["SchedulingGated", "ContainerCreating"];

/** Adds one observation to the record of a workload. */
export function trackWorkload(
  { record, pods }: Workload,
  context: RolloutContext,
): TrackedWorkload {
  const wanted = countWanted(record.name, context.cluster, countExpected(record));
  return [trackReplicas, trackAwaitedPod, trackReplacements].reduce(
    (next, track) => ({ ...next, ...track({ record: next, pods }, context) }),
    { ...record, wanted },
  );
}

/** Whether a workload has all its replicas, and its record says all about them. Most are like this. */
export function isSettled({ record, pods }: Workload, context: RolloutContext): boolean {
  const { name, wanted, isVerified } = record;
  return !record.failure && record.expectedReady === 0 && record.awaitedPod === "" &&
    pods.length === wanted && countWanted(name, context.cluster, wanted) === wanted &&
    record.isReplicated === wanted > 1 &&
    record.isSpread === pods.some(({ node }) => node !== pods[0]?.node) &&
    pods.every((pod) => works(pod, context) && (isVerified || !context.changed.has(pod.node)));
}

/** Why it is unknown how many replicas a workload wants; absent once its controller has answered. */
export function findScaleError(
  { name, wanted }: TrackedWorkload,
  { cluster }: Pick<RolloutContext, "cluster">,
): string | undefined {
  return wanted === 0 ? cluster.scaleErrors?.get(name) : undefined;
}

/** How many pods a workload must have, unless its controller now asks for fewer. */
export function countExpected({ wanted, expectedReady, isReplicated }: TrackedWorkload): number {
  return Math.max(wanted, expectedReady, isReplicated ? 2 : 0);
}

/** Whether a replica is ready, and has been for long enough to rely on it. */
export function hasStayedReady(pod: Replica, { changed, nowMs }: RolloutContext): boolean {
  // A pod without a readiness probe is ready between two crashes.
  const periodMs = Math.max(pod.hasRestarted ? RESTARTED_READY_MS : STAYS_READY_MS, pod.minReadyMs);
  if (!pod.isReady || Math.abs(nowMs - pod.readyChangedMs) < periodMs) return false;
  // A pod that ran through the change stays ready until its probe has failed often enough.
  const changedMs = changed.get(pod.node)?.sinceMs ?? -Infinity;
  return pod.createdMs > changedMs || Math.abs(nowMs - changedMs) >= pod.detectionMs + periodMs;
}

/** Whether a replica has crashed soon after its last start, and has not stayed ready since. */
export function isCrashLooping(pod: Replica, context: Pick<RolloutContext, "nowMs">): boolean {
  return pod.lastRunMs < RESTARTED_READY_MS && !works({ ...pod, minReadyMs: 0 }, context);
}

/** The number of ready replicas, without those that are only between two crashes. */
export function countReady(
  pods: readonly Replica[],
  context: Pick<RolloutContext, "nowMs">,
): number {
  return pods.filter((pod) => pod.isReady && !isCrashLooping(pod, context)).length;
}

/** The newest replica that does not work, or else one that is due for eviction. */
export function findAwaitedPod({ pods }: Workload, context: RolloutContext): Replica | undefined {
  return pods.filter((pod) => !works(pod, context)).sort((left, right) =>
    Number(left.isDueForEviction ?? false) - Number(right.isDueForEviction ?? false) ||
    right.createdMs - left.createdMs
  )[0];
}

/** How long a replica of this workload may take to become ready. */
export function startLimitMs({ startMs }: TrackedWorkload): number {
  return REPLICA_START_MS + startMs;
}

/** Whether the awaited replica has used up its time. */
export function isOverdue(workload: Workload, context: RolloutContext): boolean {
  const { record } = workload;
  const { cluster, nowMs } = context;
  const waitedMs = nowMs - record.awaitedSinceMs;
  if (record.awaitedPod === TERMINATING) {
    const deadlineMs = cluster.terminating.get(record.name) ?? 0;
    return waitedMs >= CONTAINER_CREATION_MS && nowMs >= deadlineMs + REPLICA_START_MS;
  }
  const pod = findAwaitedPod(workload, context);
  // Nothing is wrong with a pod that only has yet to reach its minReadySeconds.
  if (pod?.isReady && works({ ...pod, minReadyMs: 0 }, context)) return false;
  const limitMs = PREPARING.includes(pod?.reason ?? "")
    ? CONTAINER_CREATION_MS
    : startLimitMs(record);
  return record.awaitedPod !== "" && waitedMs >= limitMs;
}

/** Whether the nodes take fewer replicas of a movable workload than before the first change. */
export function hasLostRoom(
  { record, pods }: Workload,
  { cluster, changed }: RolloutContext,
): boolean {
  const pod = pods.find(({ revision }) => revision === record.revision);
  if (pod === undefined || changed.size === 0 || record.pin !== Pin.NONE) return false;
  return capacityFor(pod, cluster.nodes) < record.capacity * (1 - CAPACITY_TOLERANCE);
}

/** Whether a workload has fewer pods than the rule relies on. */
function lacksPods({ record, pods }: Workload): boolean {
  const lacksPodOfOtherNode = record.isSpread && countNodes(pods) === 1;
  return pods.length < record.wanted &&
    (pods.length < Math.max(record.expectedReady, 2) || lacksPodOfOtherNode);
}

/** Names the awaited replica and its error. */
export function describeAwaited(workload: Workload, context: RolloutContext): string {
  const { name } = workload.record;
  const pod = findAwaitedPod(workload, context);
  if (pod === undefined) {
    const error = findScaleError(workload.record, context);
    if (error) return `the wanted replicas of ${name} cannot be read (${error})`;
    if (workload.record.awaitedPod === TERMINATING) {
      return `an evicted pod of ${name} has not terminated`;
    }
    return lacksPods(workload)
      ? `${name} has not replaced a pod`
      : `no replica of ${name} has stayed ready on a changed node yet`;
  }
  const subject = `pod ${pod.namespace}/${pod.name} of ${name}`;
  if (pod.node === "") return `${subject} is Pending (${pod.error || "it has no node"})`;
  if (pod.isDueForEviction) {
    return `${subject} is due for eviction from node ${pod.node}, which goes first`;
  }
  if (pod.isReady && !pod.hasRestarted) {
    return `${subject} has not been ready for its minReadySeconds`;
  }
  const isNodeDown = context.cluster.nodes.some(({ name, isReady }) =>
    name === pod.node && !isReady
  );
  const error = isNodeDown ? "the node is not ready" : pod.error ||
    (pod.hasRestarted ? "it has restarted" : "its readiness probe has not passed");
  const node = context.changed.has(pod.node) ? `the changed node ${pod.node}` : `node ${pod.node}`;
  return `${subject} is not ready on ${node} (${error})`;
}

function works(pod: Replica, { nowMs }: Pick<RolloutContext, "nowMs">): boolean {
  const periodMs = Math.max(pod.hasRestarted ? RESTARTED_READY_MS : 0, pod.minReadyMs);
  return pod.isReady && Math.abs(nowMs - pod.readyChangedMs) >= periodMs;
}

function trackReplicas(
  { record, pods }: Workload,
  context: RolloutContext,
): Partial<TrackedWorkload> {
  const { cluster, changed, disrupted, returning, nowMs } = context;
  const ready = pods.filter(({ isReady }) => isReady);
  const steady = ready.filter((pod) => hasStayedReady(pod, context));
  // A leader and its successor are both ready for a moment. Most recognized programs can also run
  // with ready standbys, so labels excuse no replica that this rollout has evicted or changed.
  const isUntouched = ({ node }: Replica): boolean =>
    record.expectedReady === 0 && !changed.has(node);
  const hasOneLeader = ready.length === 1 &&
    pods.some((pod) =>
      isStandby(pod, context) && (hasDeclaredStandbys(pod, context) || isUntouched(pod))
    );
  const mayLackPods = returning.size > 0 || cluster.terminating.has(record.name) ||
    pods.length < record.wanted;
  const isOnOneNode = ready.length > 1 && countNodes(pods) === 1 && !mayLackPods;
  return {
    isReplicated: steady.length > 1 || (record.isReplicated && !hasOneLeader),
    isSpread: countNodes(ready) > 1 || (record.isSpread && !isOnOneNode),
    isVerified: record.isVerified ||
      steady.some(({ node }) => changed.has(node) && !disrupted.has(node)),
    // Rounded up, so that an outage causes few writes.
    ...record.isReplicated && ready.length === 0 &&
      { outageMs: Math.ceil(nowMs / REPLICA_START_MS) * REPLICA_START_MS },
  };
}

function trackAwaitedPod(workload: Workload, context: RolloutContext): Partial<TrackedWorkload> {
  const { record, pods } = workload;
  const awaitedPod = identifyAwaited(workload, context);
  if (awaitedPod === record.awaitedPod) return {};
  // A replacement that was slower than expected gives the next ones more time.
  const started = pods.find((pod) => pod.isReady && record.awaitedPod.startsWith(`${pod.uid}/`));
  return {
    awaitedPod,
    awaitedSinceMs: awaitedPod === "" ? 0 : context.nowMs,
    startMs: Math.max(record.startMs, record.expectedReady > 0 ? started?.startMs ?? 0 : 0),
  };
}

/** Empty while no time limit runs, because the replica waits for a node. */
function identifyAwaited(workload: Workload, context: RolloutContext): string {
  const { cluster, returning, nowMs } = context;
  const pod = findAwaitedPod(workload, context);
  if (pod === undefined) {
    if (!lacksPods(workload) && !findScaleError(workload.record, context)) return "";
    return cluster.terminating.has(workload.record.name) ? TERMINATING : MISSING;
  }
  const awaitsNode = pod.node === "" ? returning.size > 0 : returning.has(pod.node);
  if (awaitsNode) return "";
  // Its predecessor may still have the room, the host port or the volume that it needs.
  const awaitsPredecessor = (pod.isUnschedulable || pod.reason === "ContainerCreating") &&
    nowMs < (cluster.terminating.get(workload.record.name) ?? 0);
  return awaitsPredecessor ? TERMINATING : identify(pod);
}

/** The time limit starts again when a pod gets its node, and when its containers are created. */
function identify({ uid, node, reason }: Replica): string {
  return [uid, node, PREPARING.includes(reason)].join("/");
}

function trackReplacements(workload: Workload, context: RolloutContext): Partial<TrackedWorkload> {
  const { record, pods } = workload;
  const { changed } = context;
  if (record.expectedReady === 0) return {};
  const working = pods.filter((pod) => works(pod, context));
  const awaitsVerification = !record.isVerified &&
    working.some((pod) => changed.has(pod.node) && !hasStayedReady(pod, context));
  const isRestored = working.length >= Math.min(record.expectedReady, record.wanted) &&
    !awaitsVerification;
  if (isRestored || awaitsStandby(workload, context)) {
    return { expectedReady: 0, wasRecreated: false };
  }
  // The prediction leaves some constraints out. No node has changed, so the change is not the cause.
  const fitsNowhere = changed.size === 0 && findAwaitedPod(workload, context)?.isUnschedulable &&
    isOverdue(workload, context);
  return fitsNowhere ? { pin: Pin.NO_ROOM } : {};
}

/** Two replicas were ready at the eviction, because the leader was changing. */
function awaitsStandby(workload: Workload, context: RolloutContext): boolean {
  const { record, pods } = workload;
  const pod = findAwaitedPod(workload, context);
  return pod !== undefined && isStandby(pod, context) && !record.isReplicated &&
    countReady(pods, context) > 0;
}
