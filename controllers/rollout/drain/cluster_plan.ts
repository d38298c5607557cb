// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans all drains of a cluster from one list of its pods. The nodes are decided one after another,
 * so no two of them rely on each other's replica.
 *
 * An eviction is stored before its call, and no permission outlasts a restart of the server.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { findFreeRoom } from "../../../adapters/kubernetes/room.ts";
import { finish, type Steps } from "../../../lib/base/steps.ts";
import {
  type ClusterDrainStatusSpec,
  ClusterDrainStatusSpecSchema,
  type NodeDrain,
  NodeDrain_State as State,
  NodeDrainSchema,
  ReplicaFailure_State as FailureState,
  type RolloutWorkloads,
  RolloutWorkloadsSchema,
  type TrackedWorkload,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { TAINT_WAIT_MS, UNLISTED_PODS_MS } from "../../safety/timers.ts";
import {
  type Drain,
  type DrainFacts,
  type DrainRequest,
  isInPlace,
  isWaiting,
  type RolloutNodes,
} from "./facts.ts";
import { isRecreating, listAvoidedNodes } from "./failures.ts";
import { planNode, withState } from "./node_plan.ts";
import type { ClusterPods, Replica } from "./replicas.ts";
import { hasSameKeys, listAccepted, readRecords, updateWorkloads } from "./rollout_workloads.ts";
import { pack } from "./stored_workloads.ts";
import { isSettled } from "./tracking.ts";
import { byNeedForRoom, isAmong, withoutKind } from "./baseline.ts";
import { trackDownWorkloads } from "./down_workloads.ts";
import { listBlockingBudgets } from "./pod_budgets.ts";
import { isBlocked } from "./decision.ts";

/** The next status, and the pods to evict before it is stored. */
export interface DrainPlan {
  readonly spec: ClusterDrainStatusSpec;
  readonly evictions: readonly Replica[];
}

/** A request, and the decision about it so far. */
interface Entry {
  readonly request: DrainRequest;
  drain: NodeDrain;
  needsRoom?: boolean;
}

/** The results of one pass over the nodes. */
interface Pass {
  readonly entries: readonly Entry[];
  readonly records: Map<RolloutNodes, Map<string, TrackedWorkload>>;
  readonly evictions: Set<Replica>;
  readonly avoided: Set<string>;
}

/** A call that was allowed takes effect within this time, in ms. */
const CALL_IN_FLIGHT_MS = 30_000;

export function planDrains(facts: DrainFacts): DrainPlan {
  return finish(planDrainsInSteps(facts));
}

/** {@linkcode planDrains} for a cluster whose plan would block the thread. */
export function* planDrainsInSteps(facts: DrainFacts): Steps<DrainPlan> {
  const { stored, cluster, attempts } = facts;
  const pass: Pass = {
    entries: listEntries(facts),
    records: new Map(),
    evictions: new Set(),
    avoided: new Set(),
  };
  if (typeof cluster === "object") yield* decideNodes(pass, cluster, facts);
  if (typeof cluster === "string") {
    for (const entry of pass.entries.filter(({ request }) => isWaiting(request))) {
      entry.drain = withRevocation(entry.drain, withoutPods(entry, cluster, facts), facts.nowMs);
    }
  }
  const rollouts = facts.rollouts.flatMap((rollout) => {
    const records = pass.records.get(rollout) ?? withoutTimers(readRecords(facts, rollout));
    if (records === undefined) return [];
    const packed = pack(records, stored?.rollouts.find((each) => hasSameKeys(each, rollout)));
    return create(RolloutWorkloadsSchema, { keys: [...rollout.keys], ...packed, ...attempts });
  });
  const avoided = [
    ...pass.avoided,
    ...facts.waitsForReplicas
      ? facts.rollouts.flatMap((each) => listSuspectNodes(each, rollouts))
      : [],
    ...pass.entries.filter(needsTaint).map(({ request }) => request.node),
    ...facts.failedNodes.filter((node) => stored?.avoidedNodes.includes(node)),
  ];
  const emptied = nodesOf(
    pass.entries.filter(({ request, drain }) =>
      !isInPlace(request) && drain.state === State.ALLOWED
    ),
  );
  const isLeaving = (pod: Replica): boolean => emptied.has(pod.node) || pass.evictions.has(pod);
  return {
    spec: create(ClusterDrainStatusSpecSchema, {
      downWorkloads: trackDownWorkloads(facts, isLeaving),
      drains: pass.entries.map(({ drain }) => ({
        ...drain,
        mustYield: facts.isFixWaiting && isBlocked(drain),
      })),
      rollouts,
      avoidedNodes: [...new Set(avoided)].sort(),
      evictions: [...pass.evictions].map(({ uid }) => uid),
    }),
    // After a crash between the call and the write, nothing else would wait for the replacement.
    evictions: [...pass.evictions].filter(({ uid }) => stored?.evictions.includes(uid)),
  };
}

/** The nodes that run a failed change are the emptiest. Avoiding most nodes would overload the rest. */
function listSuspectNodes(rollout: RolloutNodes, tracked: readonly RolloutWorkloads[]): string[] {
  const { changed, pending, isRolledBack } = rollout;
  const breaksWorkload = tracked.find((each) => hasSameKeys(each, rollout))?.workloads.some((
    { failure },
  ) => failure?.state === FailureState.CAUSED_BY_CHANGE);
  return (isRolledBack || breaksWorkload) && changed.size <= pending.size
    ? [...changed.keys()]
    : [];
}

function isDisrupted(entry: Entry): boolean {
  return !isWaiting(entry.request) || entry.drain.state === State.ALLOWED;
}

function withRevocation(before: NodeDrain, after: NodeDrain, nowMs: number): NodeDrain {
  return before.state === State.ALLOWED && after.state !== State.ALLOWED
    ? { ...after, revokedMs: nowMs }
    : after;
}

function wasJustRevoked({ drain: { revokedMs } }: Entry, nowMs: number): boolean {
  return revokedMs > 0 && Math.abs(nowMs - revokedMs) < CALL_IN_FLIGHT_MS;
}

function needsTaint({ request, drain }: Entry): boolean {
  return drain.avoidedSinceMs > 0 && (request.kind === "canary" || request.stage === "draining");
}

/** The oldest drain goes first, after those that may have begun their change. */
function listEntries({ requests, stored, nowMs }: DrainFacts): Entry[] {
  const drains = new Map(stored?.drains.map((drain) => [drain.machine, drain]));
  return requests.map((request): Entry => {
    const { machine, id, session } = request;
    const last = drains.get(machine);
    const drain = last?.request === id
      ? last
      : create(NodeDrainSchema, { machine, request: id, sinceMs: nowMs });
    return {
      request,
      drain: request.stage === "changing"
        ? { ...withState(drain, State.WAITING), pods: [], hasListedPods: false }
        : { ...drain, session, keys: [...request.keys] },
    };
  }).sort((left, right) =>
    Number(isDisrupted(right)) - Number(isDisrupted(left)) ||
    left.drain.sinceMs - right.drain.sinceMs
  );
}

/** Between two drains nobody looks at the pods, so an unready one may have recovered meanwhile. */
function withoutTimers(records: Map<string, TrackedWorkload> | undefined): typeof records {
  for (const [name, record] of records ?? []) {
    if (record.awaitedPod === "" || record.expectedReady > 0) continue;
    records?.set(name, { ...record, awaitedPod: "" });
  }
  return records;
}

/** If the API has not answered since before the rollout, the change may be its fix. */
function withoutPods({ request, drain }: Entry, error: string, facts: DrainFacts): NodeDrain {
  const hasBaseline = facts.stored?.rollouts.some((each) => hasSameKeys(each, request));
  const isLate = Math.abs(facts.nowMs - drain.sinceMs) >= UNLISTED_PODS_MS;
  const goesOn = isInPlace(request) && (!facts.waitsForReplicas || (isLate && !hasBaseline));
  const reason = DisruptionReason.DisruptionCallFailed(`the pods cannot be listed: ${error}`);
  if (goesOn) return withState(drain, State.ALLOWED, reason);
  return drain.state === State.STOPPED ? drain : withState(drain, State.WAITING, reason);
}

function* decideNodes(pass: Pass, cluster: ClusterPods, facts: DrainFacts): Steps<void> {
  const { entries } = pass;
  const reserve = findFreeRoom(cluster)();
  for (const pod of listUnscheduled(cluster)) reserve(pod);
  const cordoned = new Set(
    cluster.nodes.filter(({ isUnschedulable }) => isUnschedulable).map(({ name }) => name),
  );
  const rebooting = nodesOf(entries.filter(({ request }) => request.kind === "reboot"))
    .intersection(cordoned);
  for (const entry of entries.filter(({ request }) => isWaiting(request))) {
    const { request } = entry;
    const rollout = facts.rollouts.find((each) => hasSameKeys(each, request));
    if (rollout === undefined) throw new TypeError(`The drain of ${request.node} has no rollout`);
    const disrupted = entries.filter((other) =>
      other !== entry && (isDisrupted(other) || wasJustRevoked(other, facts.nowMs))
    );
    const context: Drain = {
      ...request,
      ...rollout,
      ...placeAmong(entries, entry, rebooting),
      stored: {
        ...entry.drain,
        ...findBudgetHolds(request, listAccepted(rollout, facts.requests), cluster),
        stoppedBy: [],
        failingPods: [],
      },
      cluster,
      standbys: facts.standbys,
      disrupted: nodesOf(disrupted),
      returning: nodesOf(disrupted.filter((other) => other.request.kind !== "departure")),
      waitsForReplicas: facts.waitsForReplicas,
      reserve,
      nowMs: facts.nowMs,
    };
    yield;
    const records = pass.records.get(rollout) ??
      (yield* updateWorkloads(facts, rebooting, context));
    pass.records.set(rollout, records);
    yield;
    const workloads = records.values()
      .map((record) => ({ record, pods: cluster.replicas.get(record.name) ?? [] }))
      .filter((each) =>
        each.pods.some(({ node }) => node === request.node) || !isSettled(each, context) ||
        cluster.missing?.has(each.record.name)
      )
      .map(({ record, pods }) => ({
        record,
        // A pod that an earlier node is about to lose keeps no workload available.
        pods: pods.map((pod) =>
          pod.isReady && pass.evictions.has(pod)
            ? { ...pod, isReady: false, isDueForEviction: true }
            : pod
        ),
      })).toArray().sort((left, right) => byNeedForRoom(left.pods, right.pods));
    const plan = planNode(workloads, context);
    entry.drain = withRevocation(entry.drain, plan.drain, facts.nowMs);
    entry.needsRoom = plan.needsRoom === true;
    for (const record of plan.records ?? []) records.set(record.name, record);
    for (const pod of plan.evictions ?? []) pass.evictions.add(pod);
    if (request.stage !== "suspended") recreateFailedPods(pass, [...records.values()], context);
  }
  yield;
}

/** The replicas that the scheduler has yet to try. Moved pods must not take their room. */
function listUnscheduled({ replicas }: ClusterPods): Replica[] {
  return [...replicas.values()].flatMap((pods) =>
    pods.some(({ isReady }) => isReady)
      ? pods.filter(({ node, isUnschedulable }) => node === "" && !isUnschedulable)
      : []
  );
}

function findBudgetHolds(
  request: DrainRequest,
  accepted: readonly string[],
  cluster: ClusterPods,
): Pick<NodeDrain, "acceptedPods" | "heldByBudget"> {
  const held = isInPlace(request)
    ? []
    : cluster.pods.filter((pod) =>
      pod.node === request.node && listBlockingBudgets(pod, cluster).length > 0
    );
  const { yes = [], no = [] } = Object.groupBy(
    held,
    ({ workload }) => isAmong(workload, accepted) ? "yes" : "no",
  );
  return {
    acceptedPods: yes.map(({ uid }) => uid),
    heldByBudget: [...new Set(no.map(({ workload }) => withoutKind(workload)))],
  };
}

function nodesOf(entries: readonly Entry[]): Set<string> {
  return new Set(entries.map(({ request }) => request.node));
}

function placeAmong(
  entries: readonly Entry[],
  entry: Entry,
  rebooting: ReadonlySet<string>,
): Pick<Drain, "expectsRoom" | "followsReboot" | "mustDefer"> {
  const earlier = entries.slice(0, entries.indexOf(entry));
  const reboots = (other: Entry): boolean => other !== entry && rebooting.has(other.request.node);
  // Also behind a stopped drain: this node's cordon would restart that drain, and both would loop.
  const staysDeferred = entry.drain.state === State.DEFERRED && !earlier.every(isDisrupted);
  const mustDefer = staysDeferred || earlier.some(({ needsRoom }) => needsRoom);
  // An earlier reboot reserves room for its pods even before its node is cordoned.
  const isCordonedFirst = (other: Entry): boolean => {
    const isWaitingReboot = other.request.kind === "reboot" && isWaiting(other.request) &&
      other.drain.state === State.WAITING;
    const isHeldAlone = other.request.stage === "suspended" && entry.request.stage !== "suspended";
    return isWaitingReboot && !isHeldAlone;
  };
  const followsReboot = earlier.some(reboots) || earlier.some(isCordonedFirst);
  return { expectsRoom: followsReboot || entries.some(reboots), followsReboot, mustDefer };
}

/** Evicts the failed pods once the taints and the uncordon lead their replacements elsewhere. */
function recreateFailedPods(pass: Pass, records: readonly TrackedWorkload[], context: Drain): void {
  const { node, cluster, nowMs } = context;
  const isCordoned = cluster.nodes.some(({ name, isUnschedulable }) =>
    name === node && isUnschedulable
  );
  // A comparison and a relocation need opposite taints.
  const state = records.find(({ failure }) => isRecreating(failure))?.failure?.state;
  for (const { name, failure } of records) {
    if (failure === undefined || failure.state !== state) continue;
    const avoided = new Set(listAvoidedNodes(failure, context));
    for (const node of avoided) pass.avoided.add(node);
    const isPrepared = !isCordoned && avoided.symmetricDifference(cluster.tainted).size === 0;
    if (!isPrepared && nowMs - failure.sinceMs < TAINT_WAIT_MS) continue;
    for (const pod of cluster.replicas.get(name) ?? []) {
      if (!pod.isReady && failure.failedPods.includes(pod.uid)) pass.evictions.add(pod);
    }
  }
}
