// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies the drain rule to all workloads, for one node. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import {
  type NodeDrain,
  NodeDrain_State as State,
  type TrackedWorkload,
  TrackedWorkload_Pin as Pin,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { TAINT_WAIT_MS } from "../../safety/timers.ts";
import { withoutKind } from "./baseline.ts";
import { describeRefusals, nameOf } from "./evictions.ts";
import { type Drain, isInPlace, type Workload } from "./facts.ts";
import { diagnose, isRecreating } from "./failures.ts";
import type { Replica } from "./replicas.ts";
import { decide, type Decision, isLateCanary } from "./rule.ts";
import { isStandby, looksLikeStandby } from "./standbys.ts";
import { countReady, findAwaitedPod, isCrashLooping } from "./tracking.ts";

/** The next step of one node. */
export interface NodePlan {
  readonly drain: NodeDrain;
  readonly evictions?: readonly Replica[];
  /** The records that have changed. */
  readonly records?: readonly TrackedWorkload[];
  readonly needsRoom?: boolean;
}

const MAX_FAILING_PODS = 3;

type Decided = Decision & { readonly workload: Workload };

const { ChangeBreaksWorkload, ReplicaNotReady, WaitingForReplicas } = DisruptionReason;

export function planNode(workloads: readonly Workload[], facts: Drain): NodePlan {
  const drain = { ...facts, stored: withListedPods(facts) };
  const decisions = workloads.map((workload) => ({ ...decide(workload, drain), workload }));
  const plan = planStop(decisions, drain) ?? planProgress(decisions, drain);
  const givesUp = !drain.waitsForReplicas &&
    (isLateCanary(drain) || plan.drain.state === State.STOPPED);
  return givesUp ? { drain: { ...plan.drain, state: State.ALLOWED } } : plan;
}

/** Sets the state of a drain, and its reason. */
export function withState(drain: NodeDrain, state: State, reason?: Reason): NodeDrain {
  return { ...drain, state, reason: reason?.message ?? "", reasonCode: reason?.code ?? "" };
}

/** The list is final once the node takes no more pods, so that no pod is evicted in a loop. */
function withListedPods(facts: Drain): NodeDrain {
  const { node, stage, podSelector, stored, cluster } = facts;
  const isClosed = stage === "draining" && stored.state !== State.STOPPED &&
    (!isInPlace(facts) || stored.avoidedSinceMs > 0);
  if (isClosed && stored.hasListedPods) return stored;
  const queries = podSelector === undefined ? [] : [parseSelector(podSelector)];
  const pods = cluster.pods.filter((pod) => pod.node === node && labelsMatch(queries, pod.labels));
  return { ...stored, pods: pods.map(({ uid }) => uid), hasListedPods: isClosed };
}

function planStop(decisions: readonly Decided[], facts: Drain): NodePlan | undefined {
  const stops = decisions.flatMap((each) =>
    each.kind === "stop" || each.kind === "blame" ? each : []
  );
  const first = stops.find(({ kind }) => kind === "blame") ?? stops[0];
  if (first === undefined) return undefined;
  const records = stops.map(({ workload }) =>
    facts.stage === "suspended"
      ? workload.record
      : diagnose({ ...workload, record: withoutExcuse(workload, facts) }, facts)
  );
  // Until the new pod has failed or started, the first one may only have been slow.
  const hold = records.every(({ failure }) => isRecreating(failure))
    ? WaitingForReplicas(`${first.message}, and is tried on another node`)
    : ReplicaNotReady(first.message);
  const reason = first.kind === "blame" ? ChangeBreaksWorkload(first.message) : hold;
  const stoppedBy = records.map(({ name }) => withoutKind(name));
  const failingPods = stops.flatMap(({ workload }) => workload.pods)
    .filter((pod) => mayRecoverWhenDeleted(pod, facts)).slice(0, MAX_FAILING_PODS).map(nameOf);
  const stopped = withState(facts.stored, State.STOPPED, reason);
  return { drain: { ...stopped, stoppedBy, failingPods, avoidedSinceMs: 0 }, records };
}

/**
 * A stop uncordons the node, so the Pending replica may land beside the kept ones. They must not
 * count as unable to move from then on, because the plan has promised to keep one.
 */
function withoutExcuse(workload: Workload, facts: Drain): TrackedWorkload {
  const { record } = workload;
  const lacksRoom = record.pin === Pin.NO_ROOM && record.isSpread && facts.changed.size > 0 &&
    findAwaitedPod(workload, facts)?.isUnschedulable;
  return lacksRoom ? { ...record, pin: Pin.NONE } : record;
}

/** A new pod helps only if this one has started, and costs nothing only without local data. */
function mayRecoverWhenDeleted(pod: Replica, facts: Drain): boolean {
  const crashes = pod.reason === "CrashLoopBackOff" || isCrashLooping(pod, facts);
  const failsProbe = looksLikeStandby(pod, facts) && !isStandby(pod, facts);
  return (crashes || failsProbe) && !pod.hasLocalData;
}

function planProgress(decisions: readonly Decided[], facts: Drain): NodePlan {
  const { kind, stage, stored, followsReboot, mustDefer, nowMs } = facts;
  const waits = decisions.flatMap((each) => "message" in each ? each : []);
  const forRoom = waits.find(({ kind }) => kind === "waitForRoom");
  const needsRoom = forRoom !== undefined;
  if (kind === "reboot" && (mustDefer || (needsRoom && followsReboot))) {
    const reason = WaitingForReplicas("the cluster has no room to drain this node beside another");
    return { drain: withState(stored, State.DEFERRED, reason), needsRoom };
  }
  const wait = forRoom ?? waits[0];
  const waiting = wait && WaitingForReplicas(wait.message);
  const moves = decisions.flatMap((each) => each.kind === "evict" ? each : []);
  if (moves.length === 0) {
    // A node that still takes pods may get a replica after this decision.
    const isAllowed = waiting === undefined && stage === "draining";
    return {
      drain: withState(stored, isAllowed ? State.ALLOWED : State.WAITING, waiting),
      needsRoom,
    };
  }
  const evictions = moves.flatMap(({ pods }) => pods);
  const drain = {
    ...withState(stored, State.WAITING, waiting ?? describeEvictions(evictions, stored)),
    avoidedSinceMs: isInPlace(facts) ? stored.avoidedSinceMs || nowMs : 0,
  };
  if (!mayEvict(drain, facts)) return { drain, needsRoom };
  const records = moves.map(({ workload, pods }) => expectReplacements(workload, pods, facts));
  return { drain, needsRoom, evictions, records };
}

/** Without a cordon, only the taints lead a replacement away from this node and to a changed one. */
function mayEvict(drain: NodeDrain, facts: Drain): boolean {
  const { node, cluster: { tainted }, changed, nowMs } = facts;
  if (!drain.hasListedPods) return false;
  if (!isInPlace(facts)) return true;
  const hasTaints = tainted.has(node) && tainted.isDisjointFrom(changed);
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
  facts: Drain,
): TrackedWorkload {
  return {
    ...record,
    expectedReady: countReady(pods, facts),
    awaitedPod: "",
    hasLeftCanary: record.hasLeftCanary || facts.kind === "canary",
    testPod: facts.kind === "inPlace" ? evicted[0]?.uid ?? "" : record.testPod,
  };
}
