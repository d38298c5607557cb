// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies the drain rule to all workloads, for one node. @module */

import type { ReserveRoom } from "../../../adapters/kubernetes/room.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import {
  type NodeDrain,
  NodeDrain_State as State,
  type TrackedWorkload,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { CANARY_DRAIN_MS, TAINT_WAIT_MS } from "../../safety/timers.ts";
import { withoutKind } from "./baseline.ts";
import { describeRefusals, nameOf } from "./evictions.ts";
import { type DrainRequest, isInPlace, type RolloutContext, type Workload } from "./facts.ts";
import { diagnose, isRecreating } from "./failures.ts";
import type { Replica } from "./replicas.ts";
import { decide, type Decision, type Drain } from "./rule.ts";
import { countReady } from "./tracking.ts";

/** One node, and its place among the other drains. */
export interface NodeFacts {
  readonly request: DrainRequest;
  readonly stored: NodeDrain;
  readonly workloads: readonly Workload[];
  /** Whether other nodes are cordoned for a reboot, and whether one of them goes first. */
  readonly otherReboots: "none" | "later" | "earlier";
  /** An earlier drain needs the room of this node. */
  readonly mustDefer: boolean;
  /** Otherwise only a canary is drained, and never holds its change. */
  readonly waitsForReplicas: boolean;
  readonly reserve: ReserveRoom;
}

/** The next step of one node. */
export interface NodePlan {
  readonly drain: NodeDrain;
  readonly evictions?: readonly Replica[];
  /** The records that have changed. */
  readonly records?: readonly TrackedWorkload[];
  readonly needsRoom?: boolean;
}

type Decided = Decision & { readonly workload: Workload };

const { ChangeBreaksWorkload, ReplicaNotReady, WaitingForReplicas } = DisruptionReason;

export function planNode(facts: NodeFacts, context: RolloutContext): NodePlan {
  const { request, workloads, otherReboots, reserve } = facts;
  const stored = withListedPods(facts, context);
  const drain: Drain = {
    ...request,
    listed: new Set(stored.pods),
    refused: new Set(stored.refusals.map(({ pod }) => pod)),
    isLateCanary: request.kind === "canary" &&
      Math.abs(context.nowMs - stored.sinceMs) >= CANARY_DRAIN_MS,
    expectsRoom: otherReboots !== "none",
    wasAllowed: stored.state === State.ALLOWED,
    reserve,
  };
  const decisions = workloads.map((workload): Decided => ({
    ...decide(workload, drain, context),
    workload,
  }));
  const plan = planStop(decisions, { ...facts, stored }, context) ??
    planProgress(decisions, { ...facts, stored }, context);
  const givesUp = !facts.waitsForReplicas &&
    (drain.isLateCanary || plan.drain.state === State.STOPPED);
  return givesUp ? { drain: { ...plan.drain, state: State.ALLOWED } } : plan;
}

/** Sets the state of a drain, and its reason. */
export function withState(drain: NodeDrain, state: State, reason?: Reason): NodeDrain {
  return { ...drain, state, reason: reason?.message ?? "", reasonCode: reason?.code ?? "" };
}

/** The list is final once the node takes no more pods, so that no pod is evicted in a loop. */
function withListedPods({ request, stored }: NodeFacts, { cluster }: RolloutContext): NodeDrain {
  const { node, stage, podSelector } = request;
  const isClosed = stage === "draining" && stored.state !== State.STOPPED &&
    (!isInPlace(request) || stored.avoidedSinceMs > 0);
  if (isClosed && stored.hasListedPods) return stored;
  const queries = podSelector === undefined ? [] : [parseSelector(podSelector)];
  const pods = cluster.pods.filter((pod) => pod.node === node && labelsMatch(queries, pod.labels));
  return { ...stored, pods: pods.map(({ uid }) => uid), hasListedPods: isClosed };
}

function planStop(
  decisions: readonly Decided[],
  { request, stored }: NodeFacts,
  context: RolloutContext,
): NodePlan | undefined {
  const stops = decisions.flatMap((each) =>
    each.kind === "stop" || each.kind === "blame" ? each : []
  );
  const first = stops.find(({ kind }) => kind === "blame") ?? stops[0];
  if (first === undefined) return undefined;
  const records = stops.map(({ workload }) =>
    request.stage === "suspended" ? workload.record : diagnose(workload, request, context)
  );
  // Until the new pod has failed or started, the first one may only have been slow.
  const hold = records.every(({ failure }) => isRecreating(failure))
    ? WaitingForReplicas(`${first.message}, and is tried on another node`)
    : ReplicaNotReady(first.message);
  const reason = first.kind === "blame" ? ChangeBreaksWorkload(first.message) : hold;
  const stoppedBy = records.map(({ name }) => withoutKind(name));
  return {
    drain: { ...withState(stored, State.STOPPED, reason), stoppedBy, avoidedSinceMs: 0 },
    records,
  };
}

function planProgress(
  decisions: readonly Decided[],
  facts: NodeFacts,
  context: RolloutContext,
): NodePlan {
  const { request, stored, otherReboots, mustDefer } = facts;
  const waits = decisions.flatMap((each) => "message" in each ? each : []);
  const forRoom = waits.find(({ kind }) => kind === "waitForRoom");
  const needsRoom = forRoom !== undefined;
  if (request.kind === "reboot" && (mustDefer || (needsRoom && otherReboots === "earlier"))) {
    const reason = WaitingForReplicas("the cluster has no room to drain this node beside another");
    return { drain: withState(stored, State.DEFERRED, reason), needsRoom };
  }
  const wait = forRoom ?? waits[0];
  const waiting = wait && WaitingForReplicas(wait.message);
  const moves = decisions.flatMap((each) => each.kind === "evict" ? each : []);
  if (moves.length === 0) {
    // A node that still takes pods may get a replica after this decision.
    const isAllowed = waiting === undefined && request.stage === "draining";
    return {
      drain: withState(stored, isAllowed ? State.ALLOWED : State.WAITING, waiting),
      needsRoom,
    };
  }
  const evictions = moves.flatMap(({ pods }) => pods);
  const drain = {
    ...withState(stored, State.WAITING, waiting ?? describeEvictions(evictions, stored)),
    avoidedSinceMs: isInPlace(request) ? stored.avoidedSinceMs || context.nowMs : 0,
  };
  if (!mayEvict(drain, request, context)) return { drain, needsRoom };
  return {
    drain,
    needsRoom,
    evictions,
    records: moves.map(({ workload, pods }) =>
      expectReplacements(workload, pods, request, context)
    ),
  };
}

/** Without a cordon, only the taints lead a replacement away from this node and to a changed one. */
function mayEvict(
  drain: NodeDrain,
  request: DrainRequest,
  { cluster: { tainted }, changed, nowMs }: RolloutContext,
): boolean {
  if (!drain.hasListedPods) return false;
  if (!isInPlace(request)) return true;
  const hasTaints = tainted.has(request.node) && tainted.isDisjointFrom(changed);
  return hasTaints || Math.abs(nowMs - drain.avoidedSinceMs) >= TAINT_WAIT_MS;
}

function describeEvictions(pods: readonly Replica[], { refusals }: NodeDrain): Reason {
  const refused = pods.flatMap((pod) =>
    refusals.filter((each) => each.pod === pod.uid).map((each) => ({ ...each, pod }))
  );
  return refused.length > 0
    ? describeRefusals(refused)
    : WaitingForReplicas(`evicting ${listedNames(pods.map(nameOf))}`);
}

function expectReplacements(
  { record, pods }: Workload,
  evicted: readonly Replica[],
  { kind }: DrainRequest,
  context: RolloutContext,
): TrackedWorkload {
  return {
    ...record,
    expectedReady: countReady(pods, context),
    awaitedPod: "",
    hasLeftCanary: record.hasLeftCanary || kind === "canary",
    testPod: kind === "inPlace" ? evicted[0]?.uid ?? "" : record.testPod,
  };
}
