// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The drain rule: decides for one workload whether it can spare a node, and which pods move first.
 *
 * 1. A workload that wants several replicas keeps a ready one. It keeps one on an unchanged node
 *    until a replica has stayed ready on a changed node.
 * 2. A node waits until the replacements of evicted pods are ready.
 * 3. A replica that does not become ready stops the rollout.
 * 4. Pods that cannot move stay until the node is allowed to go down.
 *
 * It is not asked about a workload that is exempt, or whose downtime a user has accepted.
 *
 * @module
 */

import {
  NodeDrain_State as State,
  ReplicaFailure_State as FailureState,
  TrackedWorkload_Pin as Pin,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { CANARY_DRAIN_MS, NETWORK_PROOF_MS, REPLICA_START_MS } from "../../safety/timers.ts";
import { type Drain, isInPlace, type Workload } from "./facts.ts";
import { isStateless, type Replica } from "./replicas.ts";
import { countReady, describeAwaited, findAwaitedPod, hasLostRoom, isOverdue } from "./tracking.ts";
import { findKeptReplicas } from "./kept_replicas.ts";
import { isStandby } from "./standbys.ts";
import { nameOf } from "./evictions.ts";

/** The answer for one workload. */
export type Decision =
  | { readonly kind: "allow" }
  | { readonly kind: "evict"; readonly pods: readonly Replica[] }
  | { readonly kind: "wait" | "waitForRoom" | "stop" | "blame"; readonly message: string };

const ALLOW: Decision = { kind: "allow" };

export function decide(workload: Workload, drain: Drain): Decision {
  return stopForFailure(workload) ??
    awaitReplacements(workload, drain) ??
    awaitSecondReplica(workload, drain) ??
    awaitRepair(workload, drain) ??
    moveReplicas(workload, drain) ??
    awaitLateFailure(workload, drain) ??
    keepLastReplica(workload, drain);
}

/** Whether a drain of this kind moves a pod before its node changes, if there is room. */
export function isMovable(pod: Replica, { record }: Workload, drain: Pick<Drain, "kind">): boolean {
  if (record.pin !== Pin.NONE && record.pin !== Pin.NO_ROOM) return false;
  return !isInPlace(drain) || (record.isReplicated && !record.hasStrictBudget && isStateless(pod));
}

/** Whether a canary has used up the time for the moves that the rule does not require. */
export function isLateCanary({ kind, stored, nowMs }: Drain): boolean {
  return kind === "canary" && Math.abs(nowMs - stored.sinceMs) >= CANARY_DRAIN_MS;
}

function stopForFailure({ record: { failure } }: Workload): Decision | undefined {
  if (failure === undefined) return undefined;
  return {
    kind: failure.state === FailureState.CAUSED_BY_CHANGE ? "blame" : "stop",
    message: failure.message,
  };
}

function awaitReplacements(workload: Workload, drain: Drain): Decision | undefined {
  if (workload.record.expectedReady === 0 || drain.stored.state === State.ALLOWED) return undefined;
  const pod = findAwaitedPod(workload, drain);
  // In a full cluster, the replacement starts when this node is back.
  if (pod?.isUnschedulable && !drain.expectsRoom && !hasLostRoom(workload, drain)) {
    return undefined;
  }
  // The change may be the fix for pods that start on no node.
  if (isLateCanary(drain) && drain.changed.size === 0) return undefined;
  return awaitReplica(workload, drain);
}

/** A second replica that has only just become ready, or a standby that has only just started. */
function awaitSecondReplica({ record, pods }: Workload, drain: Drain): Decision | undefined {
  if (isInPlace(drain) || drain.stored.state === State.ALLOWED || record.isReplicated) {
    return undefined;
  }
  const isSafe = ({ isReady, node }: Replica): boolean =>
    isReady && node !== drain.node && !drain.disrupted.has(node);
  if (!pods.some(({ node }) => node === drain.node) || pods.some(isSafe)) return undefined;
  if (countReady(pods, drain) > 1) {
    return {
      kind: "wait",
      message: `the second replica of ${record.name} has only just become ready`,
    };
  }
  // No probe tells when a standby can take over, so it gets the time that a start takes.
  const startMs = Math.min(record.startMs, REPLICA_START_MS);
  const standbys = pods.filter((pod) => isStandby(pod, drain));
  const isStarting = standbys.length > 0 &&
    standbys.every(({ runningSinceMs }) => Math.abs(drain.nowMs - runningSinceMs) < startMs);
  return isStarting && pods.some(({ isReady, node }) => isReady && node === drain.node)
    ? { kind: "wait", message: `the standby of ${record.name} has only just started` }
    : undefined;
}

/** The rollout stops before its first node, unless that node's reboot may repair the workload. */
function awaitRepair(workload: Workload, drain: Drain): Decision | undefined {
  if (isInPlace(drain) || drain.stored.state === State.ALLOWED) return undefined;
  const { record: { name }, pods } = workload;
  const { cause, pods: kept = [] } = findKeptReplicas(workload, drain) ?? {};
  const stopsEarly = drain.changed.size === 0 && !pods.some(({ node }) => node === drain.node);
  const pod = kept.find(({ node }) => node === drain.node || stopsEarly && drain.pending.has(node));
  if (pod === undefined) return undefined;
  if (cause === "cannotStart") {
    const missing = drain.cluster.missing?.get(name);
    const fault = missing?.error ? `cannot be read: ${missing.error}` : "does not exist";
    const message = `pod ${
      nameOf(pod)
    } of ${name} could not start again, because ${missing?.name} ${fault}`;
    // An operator may be replacing the object.
    const isLate = Math.abs(drain.nowMs - drain.stored.sinceMs) >= REPLICA_START_MS;
    return { kind: isLate ? "stop" : "wait", message };
  }
  const stake = cause === "last"
    ? `${pod.node} has the last ready replica`
    : `the StatefulSet would not create ${pod.name} again before that`;
  return {
    kind: isOverdue(workload, drain) ? "stop" : "wait",
    message: `${describeAwaited(workload, drain)}, and ${stake}`,
  };
}

function awaitReplica(workload: Workload, drain: Drain): Decision {
  const message = describeAwaited(workload, drain);
  if (drain.expectsRoom && findAwaitedPod(workload, drain)?.isUnschedulable) {
    return { kind: "waitForRoom", message };
  }
  return { kind: isOverdue(workload, drain) ? "stop" : "wait", message };
}

function moveReplicas(workload: Workload, drain: Drain): Decision | undefined {
  const { record } = workload;
  if (record.expectedReady > 0) return undefined;
  const spare = listSpareReplicas(workload, drain);
  const wanted = isInPlace(drain) ? selectInPlaceMoves(spare, workload, drain) : spare;
  const pods = wanted.filter(drain.reserve);
  if (pods.length > 0) return { kind: "evict", pods };

  const [stranded] = wanted;
  if (stranded === undefined || record.pin !== Pin.NONE) return undefined;
  const isLast = hasLastReplica(workload, drain);
  if (isInPlace(drain) && !isLast) return undefined;
  const message =
    `no other node has room for pod ${stranded.namespace}/${stranded.name} of ${record.name}`;
  if (drain.expectsRoom) return { kind: "waitForRoom", message };
  if (hasLostRoom(workload, drain)) {
    return { kind: "stop", message: `${message}, although one had before the change` };
  }
  if (!isLast || record.isSpread) return undefined;
  // The plan has not named this workload, and only before the first change is that decided again.
  return drain.changed.size > 0 ? { kind: "stop", message } : ALLOW;
}

/** Open connections and caches can hide from a readiness probe that the network has failed. */
function awaitLateFailure({ record, pods }: Workload, drain: Drain): Decision | undefined {
  const { changed, nowMs } = drain;
  if (!drain.changesNetwork || drain.stored.state === State.ALLOWED || !record.isReplicated) {
    return undefined;
  }
  const probed = pods.filter(({ isReady, detectionMs }) => isReady && detectionMs > 0);
  const unchanged = probed.filter(({ node }) => !changed.has(node));
  const agesMs = probed.flatMap(({ node, createdMs }) => {
    const sinceMs = changed.get(node)?.sinceMs;
    return sinceMs === undefined ? [] : Math.abs(nowMs - Math.max(sinceMs, createdMs));
  });
  const isLast = unchanged.length > 0 && unchanged.every(({ node }) => node === drain.node);
  return isLast && agesMs.length > 0 && Math.max(...agesMs) < NETWORK_PROOF_MS
    ? {
      kind: "wait",
      message: `no replica of ${record.name} has run for two minutes with the new network yet`,
    }
    : undefined;
}

function keepLastReplica(workload: Workload, drain: Drain): Decision {
  if (!hasLastReplica(workload, drain)) return ALLOW;
  const { record, pods } = workload;
  const cannotMove = record.pin !== Pin.NONE || listMovable(workload, drain).length === 0;
  if (cannotMove && !record.isSpread) return ALLOW;
  // No node returns that would take the other replica, as when all workers are removed.
  const staysPending = drain.kind === "departure" && !drain.expectsRoom &&
    findAwaitedPod(workload, drain)?.isUnschedulable;
  if (staysPending && isOverdue(workload, drain)) return ALLOW;
  const twin = pods.find(({ isReady, node }) =>
    isReady && node !== drain.node && drain.disrupted.has(node)
  );
  return twin === undefined ? awaitReplica(workload, drain) : {
    kind: "wait",
    message: `the other ready replica of ${record.name} is on ${twin.node}, which goes first`,
  };
}

/** Whether the node has the replica that the first rule keeps. */
function hasLastReplica({ record, pods }: Workload, drain: Drain): boolean {
  const { node, changed, pending, disrupted } = drain;
  const needsUnchangedNode = pending.has(node) && !record.isVerified;
  const isAtStake = (pod: Replica): boolean =>
    pod.node === node && (pod.isReady || needsUnchangedNode);
  const isSafe = (pod: Replica): boolean =>
    pod.isReady && pod.node !== node && !disrupted.has(pod.node) &&
    !(needsUnchangedNode && changed.has(pod.node));
  const wantsSeveral = record.isReplicated && Math.max(pods.length, record.wanted) > 1;
  return wantsSeveral && pods.some(isAtStake) && !pods.some(isSafe);
}

function listMovable(workload: Workload, drain: Drain): Replica[] {
  return workload.pods.filter((pod) =>
    drain.stored.pods.includes(pod.uid) && isMovable(pod, workload, drain)
  );
}

/** The movable pods of the node, without the replica that must stay. */
function listSpareReplicas(workload: Workload, drain: Drain): Replica[] {
  const movable = listMovable(workload, drain);
  // A standby moves before its leader, so that it can take over.
  const standbys = movable.filter((pod) => isStandby(pod, drain));
  if (standbys.length > 0 && workload.pods.every(({ node }) => node === drain.node)) {
    return standbys;
  }
  if (!hasLastReplica(workload, drain)) return movable;
  const ready = workload.pods.filter(({ node, isReady }) => node === drain.node && isReady);
  const kept = ready.find((pod) => !movable.includes(pod)) ?? ready[0];
  return kept === undefined ? [] : movable.filter((pod) => pod !== kept);
}

/** Most changes are harmless, so a change without a reboot evicts few pods. */
function selectInPlaceMoves(spare: Replica[], { record, pods }: Workload, drain: Drain): Replica[] {
  const ready = pods.filter(({ isReady }) => isReady);
  if (ready.length < 2) return [];
  if (ready.every(({ node }) => node === drain.node)) {
    return spare.filter(({ isReady }) => isReady).slice(0, 1);
  }

  const isRefused = drain.stored.refusals.some(({ pod }) => spare.some(({ uid }) => uid === pod));
  if (ready.length < pods.length || isRefused) return [];
  if (drain.kind === "canary") return isLateCanary(drain) ? [] : spare;
  // An empty canary proves nothing about the workloads that have left it, so one replica goes back.
  const isUntested = record.hasLeftCanary && !record.isVerified &&
    !pods.some(({ node }) => drain.changed.has(node));
  return isUntested
    ? spare.filter(({ uid }) => ["", uid].includes(record.testPod)).slice(0, 1)
    : [];
}
