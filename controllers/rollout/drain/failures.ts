// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a change is the cause of a failed replica, by comparing like with like.
 *
 * A pod that ran through the change is compared with its running twin on an unchanged node. That twin
 * says nothing about a new pod, which may lack a ConfigMap, for example. So a failed replacement is
 * created again on an unchanged node, which also brings the replica back.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  type ReplicaFailure,
  ReplicaFailure_State as State,
  ReplicaFailureSchema,
  type TrackedWorkload,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { REPLICA_START_MS, TAINT_WAIT_MS } from "../../safety/timers.ts";
import { type Drain, isInPlace, type RolloutContext, type Workload } from "./facts.ts";
import { isStateless, type Replica } from "./replicas.ts";
import {
  describeAwaited,
  findAwaitedPod,
  hasLostRoom,
  hasStayedReady,
  isOverdue,
  startLimitMs,
} from "./tracking.ts";

/** An unchanged node may have the image or the volume already. */
const OF_IMAGE_OR_VOLUME = ["ContainerCreating", "ErrImagePull", "ImagePullBackOff"];

/** The reasons of a pod that has met no error. */
const STARTING = ["", "ContainerCreating", "PodInitializing"];

/** Whether the failed pods are being created again on other nodes. */
export function isRecreating(failure: ReplicaFailure | undefined): boolean {
  return failure?.state === State.COMPARING || failure?.state === State.RELOCATING;
}

/** The nodes on which the failed pods must not be created again. */
export function listAvoidedNodes(
  { state }: ReplicaFailure,
  { changed, pending }: RolloutContext,
): string[] {
  return [...state === State.COMPARING ? changed.keys() : pending];
}

/** Begins the diagnosis of a workload that has stopped a drain. */
export function diagnose(workload: Workload, context: Drain): TrackedWorkload {
  const { record, pods } = workload;
  const pod = findAwaitedPod(workload, context);
  if (pod === undefined || record.failure !== undefined || !isOverdue(workload, context)) {
    return record;
  }
  // After an outage of all replicas, one of them is always the last to recover.
  const followsOutage = record.outageMs > 0 && context.nowMs - record.outageMs < REPLICA_START_MS;
  const state = followsOutage ? undefined : selectState(pod, workload, context);
  if (state === undefined) return record;
  const { changed, nowMs } = context;
  const failsAlike = (other: Replica): boolean =>
    !other.isReady && other.revision === pod.revision &&
    changed.has(other.node) === changed.has(pod.node);
  const failed = pods.filter((other) => other === pod || failsAlike(other));
  const failure = create(ReplicaFailureSchema, {
    state,
    message: describeAwaited(workload, context) +
      (state === State.CAUSED_BY_CHANGE ? ", while a replica on an unchanged node works" : ""),
    machine: changed.get(pod.node)?.machine ?? "",
    revision: pod.revision,
    failedPods: failed.filter(({ node }) => node !== "").map(({ uid }) => uid),
    otherPods: pods.filter((other) => !failed.includes(other)).map(({ uid }) => uid),
    isComparable: pod.node === ""
      ? hasLostRoom(workload, context)
      : !OF_IMAGE_OR_VOLUME.includes(pod.reason),
    sinceMs: nowMs,
    allowedMs: startLimitMs(record),
  });
  return { ...record, failure, wasRecreated: isRecreating(failure) };
}

/** Absent if no comparison is possible. The rollout then waits until the replica is ready. */
function selectState(pod: Replica, { record, pods }: Workload, context: Drain): State | undefined {
  const { changed, pending } = context;
  const changedMs = changed.get(pod.node)?.sinceMs;
  if (changedMs !== undefined && pod.createdMs < changedMs) {
    // It may have been Pending until after the change.
    const hasRun = pod.hasRestarted || (pod.reason === "" && pod.runningSinceMs < changedMs);
    const brokeWhileRunning = isInPlace(context) && hasRun && pod.readyChangedMs >= changedMs;
    const hasTwin = pods.some((twin) => isControl(twin, pod.revision, context));
    return brokeWhileRunning && hasTwin ? State.CAUSED_BY_CHANGE : undefined;
  }
  const isReplacement = record.expectedReady > 0 && (!isInPlace(context) || isStateless(pod));
  if (!isReplacement || record.wasRecreated || pod.reason === "SchedulingGated") return undefined;
  // With nothing to undo, another eviction is only worth it to bring an only replica back.
  if (context.isPlainReboot && record.isReplicated) return undefined;
  if (pod.node === "" || changedMs !== undefined) return State.COMPARING;
  return pending.has(pod.node) && changed.size > 0 ? State.RELOCATING : undefined;
}

function isControl(pod: Replica, revision: string, context: RolloutContext): boolean {
  return pod.revision === revision && !context.changed.has(pod.node) &&
    hasStayedReady(pod, context);
}

/** A pause or a server restart can come before the eviction. The diagnosis then begins again. */
export function withoutInterruptedDiagnosis(
  { record, pods }: Workload,
  evicting: readonly string[],
  nowMs: number,
): TrackedWorkload {
  const { failure } = record;
  if (failure === undefined || !isRecreating(failure)) return record;
  const isEvictionDue = nowMs - failure.sinceMs >= 2 * TAINT_WAIT_MS;
  const isLeft = ({ uid, isReady }: Replica): boolean =>
    !isReady && failure.failedPods.includes(uid) && !evicting.includes(uid);
  return isEvictionDue && pods.some(isLeft)
    ? { ...record, failure: undefined, wasRecreated: false }
    : record;
}

/** The next state of a workload's failure; absent if it has ended, or has proved nothing. */
export function advanceFailure(
  workload: Workload,
  context: RolloutContext,
): ReplicaFailure | undefined {
  const { record: { failure }, pods } = workload;
  if (failure === undefined) return undefined;
  const successors = pods.filter(({ uid }) => !failure.otherPods.includes(uid));
  if (successors.some((pod) => context.changed.has(pod.node) && hasStayedReady(pod, context))) {
    return undefined;
  }
  if (!isRecreating(failure)) return failure;
  // The cause may have ended everywhere since, as when a missing ConfigMap is created.
  const hasError = ({ uid, node, reason, hasRestarted }: Replica): boolean =>
    !failure.failedPods.includes(uid) && node !== "" &&
    (hasRestarted || !STARTING.includes(reason));
  const isComparable = failure.isComparable &&
    !successors.some((pod) => !context.changed.has(pod.node) && hasError(pod));
  const control = successors.find((pod) => isControl(pod, failure.revision, context));
  if (control === undefined) {
    return hasFailedAgain(failure, workload, context) ? undefined : { ...failure, isComparable };
  }
  if (failure.state === State.RELOCATING) return undefined;
  // The failed pod may only have been a little slower than this one.
  const wasSlow = failure.failedPods.length > 0 &&
    control.readyChangedMs - control.createdMs > failure.allowedMs - REPLICA_START_MS / 2;
  if (wasSlow) return undefined;
  return {
    ...failure,
    // A plain reboot changes nothing, so a dependency may have come back meanwhile.
    state: isComparable && !context.isPlainReboot ? State.CAUSED_BY_CHANGE : State.UNEXPLAINED,
    message: `${failure.message}, while a new replica has started on ${
      context.isPlainReboot ? "node" : "the unchanged node"
    } ${control.node}`,
  };
}

function hasFailedAgain(
  { sinceMs, allowedMs }: ReplicaFailure,
  workload: Workload,
  context: RolloutContext,
): boolean {
  const awaitsNothing = workload.record.expectedReady === 0 &&
    workload.pods.every((pod) => !pod.isReady || hasStayedReady(pod, context));
  return awaitsNothing || (context.nowMs - sinceMs >= allowedMs && isOverdue(workload, context));
}
