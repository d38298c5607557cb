// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Follows the findings of a watched machine, by the rules of the health gate: a fault counts when it
 * has lasted, or has returned. This is kept in memory only, so a server restart begins it again.
 *
 * @module
 */

import type { OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import {
  type Evidence,
  type Finding,
  type Observation,
  regressions,
} from "../../safety/evidence/checks.ts";
import {
  type Faults,
  findLastingFault,
  isUnobservable,
  keyOfFault,
  trackFaults,
} from "../../safety/evidence/lasting_faults.ts";
import {
  findFlapping,
  type Recoveries,
  trackRecoveries,
  withMissedFailure,
} from "../../safety/evidence/flapping.ts";

/**
 * After an outage of the server, the API or another machine, or after a rollback, a watched machine
 * has this long to recover.
 *
 * @limit Rollouts
 */
export const RECOVERY_MS = 180_000;

/** What this process has seen of a watched machine. */
export interface Symptoms {
  readonly faults: Faults;
  readonly recoveries: Recoveries;
  /** The checks that fail now, or cannot be run. */
  readonly findings: readonly Finding[];
  /** The machine answers, and its checks can be run. */
  readonly isObserved: boolean;
  /** When the machine could last not be observed. */
  readonly outageMs: number;
  /** When something else in the cluster could last explain a fault of a workload. */
  readonly disturbedMs: number;
  /** Since when the suspected fault is known to be absent. */
  readonly healedMs: number | undefined;
  /** The suspected workload has left the node, so the end of its fault proves nothing. */
  readonly hasLeft: boolean;
  readonly observedMs: number;
}

/** The circumstances of an observation. */
export interface Context {
  readonly tolerated: readonly string[];
  /** Another machine is down or drained, or tests another change. */
  readonly isDisturbed: boolean;
  /** All machines of this role have the change, so a workload that is down on most nodes counts. */
  readonly hasReachedAll?: boolean;
  /** The watch began before this server did. */
  readonly isResumed: boolean;
  /** The fault, as CHECK/ITEM, that a rollback is meant to heal. */
  readonly suspected?: string | undefined;
  readonly hasLeft?: boolean;
  readonly nowMs: number;
}

const STATIC_PODS: readonly string[] = [
  "kube-apiserver",
  "kube-controller-manager",
  "kube-scheduler",
];

/** Adds an observation. */
export function advanceSymptoms(
  before: Symptoms | undefined,
  observation: Observation,
  { tolerated, isDisturbed, hasReachedAll, isResumed, suspected, hasLeft = false, nowMs }: Context,
): Symptoms {
  const found = withMissedFailure(observation, before?.recoveries);
  const findings = withStaticPods(regressions(found, tolerated)).map((each) =>
    hasReachedAll && isOfWorkload(keyOfFault(each)) ? { ...each, isInconclusive: false } : each
  );
  const isObserved = !findings.some(({ check, isInconclusive }) =>
    check === "talos-api" || check === "node" && isInconclusive
  );
  const outageMs = isObserved ? before?.outageMs ?? (isResumed ? nowMs : -Infinity) : nowMs;
  const disturbedMs = isDisturbed ? nowMs : before?.disturbedMs ?? -Infinity;
  const own = nowMs - disturbedMs < RECOVERY_MS
    ? findings.filter(({ item }) => item === undefined)
    : findings;
  const earlier = before?.faults ?? new Map();
  // The kubelet has run since the change, and the unchanged machines stand for the other Nodes.
  const faults = trackFaults(
    earlier,
    own,
    { isKubeletUnhealthy: true, areOthersReady: true },
    nowMs,
  );
  const isRecovering = nowMs - outageMs < RECOVERY_MS;
  const step = { ...observation, earlier, faults, findings, isRecovering };
  const isAbsent = !isUnobservable(findings) && observation.awaited === undefined &&
    !findings.some((each) =>
      keyOfFault(each) === suspected ||
      each.isInconclusive && suspected?.startsWith(`${each.check}/`)
    );
  return {
    faults,
    recoveries: trackRecoveries(before?.recoveries, step, nowMs),
    findings,
    isObserved,
    outageMs,
    disturbedMs,
    healedMs: suspected !== undefined && isAbsent ? before?.healedMs ?? nowMs : undefined,
    hasLeft,
    observedMs: nowMs,
  };
}

/** Whether a fault, as CHECK/ITEM, is that of a workload or a pod. */
export function isOfWorkload(fault: string): boolean {
  return /^(?:pods|daemon-sets)\/./.test(fault);
}

/** Whether a fault is that of a workload in the baseline, which was evicted or redeployed since. */
export function hasLeftNode(
  fault: string,
  { node }: Pick<Evidence, "node">,
  baseline: OutcomeBaseline | undefined,
): boolean {
  const workloads = typeof node === "object" ? node.workloads : undefined;
  const item = fault.slice(fault.indexOf("/") + 1);
  return typeof workloads === "object" &&
    [...baseline?.applications ?? [], ...baseline?.daemonSets ?? []].includes(item) &&
    !workloads.pods.some(({ application, daemonSet, isReady }) =>
      isReady && (application === item || daemonSet === item)
    );
}

/** A fault that shows that the machine has degraded. */
export interface Degradation {
  readonly finding: Finding;
  readonly isIntermittent: boolean;
  readonly sinceMs: number;
}

/** The faults that have lasted or returned. */
export function listDegradations(symptoms: Symptoms): Degradation[] {
  const { faults, recoveries, outageMs, observedMs } = symptoms;
  return [...faults].flatMap(([key, fault]) => {
    const one = new Map([[key, fault]]);
    // A fault that is only remembered, between two crashes, is no fresh evidence.
    if (fault.seenMs !== observedMs) return [];
    const lasting = findLastingFault(one, observedMs - outageMs < RECOVERY_MS);
    const finding = lasting ?? findFlapping(one, recoveries);
    return finding
      ? { finding, isIntermittent: lasting === undefined, sinceMs: fault.sinceMs }
      : [];
  });
}

/** The keys of the faults that a machine has now, or has had lately. */
export function listFaults({ findings, recoveries }: Symptoms): string[] {
  return [...findings.map(keyOfFault), ...recoveries.seenMs.keys()];
}

/** A static pod is judged like a workload. The other findings follow from a stopped API server. */
function withStaticPods(findings: readonly Finding[]): Finding[] {
  const marked = findings.map((each) =>
    STATIC_PODS.includes(each.check) ? { ...each, item: each.check } : each
  );
  const isDown = marked.some(({ check, isInconclusive }) =>
    check === "kube-apiserver" && !isInconclusive
  );
  return isDown
    ? marked.filter(({ check, item }) =>
      check === "kube-apiserver" || item === undefined && check !== "kube-apiserver-readyz"
    )
    : marked;
}
