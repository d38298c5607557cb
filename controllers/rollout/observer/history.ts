// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What this process has seen of a machine in one boot with one change, in the health gate and after
 * it. A server restart begins it again, so only the stored failure outlasts one.
 *
 * @module
 */

import { type Finding, type Observation, regressions } from "../../safety/evidence/checks.ts";
import { type ChangeStage, isAfterGate } from "./changes.ts";
import {
  type Counters,
  countExits,
  isStaticPod,
  type Sample,
} from "../../safety/evidence/crash_loops.ts";
import {
  type Recoveries,
  trackRecoveries,
  withMissedFailure,
} from "../../safety/evidence/flapping.ts";
import {
  type Circumstances,
  type Faults,
  trackFaults,
} from "../../safety/evidence/lasting_faults.ts";

/**
 * After an outage of the server, the API or another machine, a machine that has passed the health
 * gate has this long to recover.
 *
 * @limit Rollouts
 */
const OUTAGE_RECOVERY_MS = 180_000;

/** One observation. */
export type HistorySample =
  & Sample
  & Circumstances
  & Partial<Pick<Observation, "instances" | "awaited" | "readySince">>;

/** The circumstances of an observation. */
export interface HistoryContext {
  readonly stage: ChangeStage;
  readonly tolerated: readonly string[];
  /** A new history follows a boot, an earlier failure, or a restart of the server. */
  readonly beginsInRecovery: boolean;
  /** Talos has finished its boot. */
  readonly isRunning: boolean;
  readonly hasFailedProbe: boolean;
  /** Another machine of the cluster is drained or down for an operation. */
  readonly isDisturbed: boolean;
  readonly nowMs: number;
}

/** The result of all observations. */
export interface History {
  readonly sample: HistorySample;
  readonly counters: Counters;
  readonly faults: Faults;
  readonly recoveries: Recoveries;
  /** Components and pods may still be starting, so a fault must last longer. */
  readonly isRecovering: boolean;
  readonly isAfterGate: boolean;
  /** When Talos was first seen to have finished its boot. */
  readonly runningMs: number | undefined;
  /** Since when a probe fails. */
  readonly probeFailedMs: number | undefined;
  /** After the gate: when the machine could last not be observed. */
  readonly outageMs: number;
  /** When another machine could last explain a fault of a workload. */
  readonly disturbedMs: number;
  readonly observedMs: number;
}

/** Adds an observation. */
export function advanceHistory(
  before: History | undefined,
  sample: HistorySample,
  context: HistoryContext,
): History {
  const { stage, tolerated, beginsInRecovery, nowMs } = context;
  const isLate = isAfterGate(stage);
  const found = regressions(withMissedFailure(sample, before?.recoveries), tolerated);
  const isOutage = found.some(hidesHealth) || (before === undefined && beginsInRecovery);
  const outageMs = isLate && isOutage ? nowMs : before?.outageMs ?? -Infinity;
  const disturbedMs = context.isDisturbed ? nowMs : before?.disturbedMs ?? -Infinity;
  const isRecovering = isLate
    ? nowMs - outageMs < OUTAGE_RECOVERY_MS
    : before?.isRecovering ?? beginsInRecovery;
  const findings = isLate ? asLateFindings(found, stage) : found;
  const isExcused = isLate && nowMs - disturbedMs < OUTAGE_RECOVERY_MS;
  const earlier = before?.faults ?? new Map();
  const faults = trackFaults(
    earlier,
    isExcused ? findings.filter((each) => !dependsOnOthers(each, stage)) : findings,
    // After the gate, the kubelet has its image.
    isLate ? { ...sample, isKubeletUnhealthy: true } : sample,
    nowMs,
  );
  const recoveries = trackRecoveries(before?.recoveries, {
    ...sample,
    earlier,
    faults,
    findings,
    isRecovering,
  }, nowMs);
  // The machine has just passed, so the start of its components explains no further failure.
  const hasLeftGate = isLate && before?.isAfterGate === false && found.length === 0;
  return {
    sample,
    faults,
    recoveries: hasLeftGate
      ? { ...recoveries, fromMs: Math.min(recoveries.fromMs, nowMs) }
      : recoveries,
    counters: countExits(before?.counters ?? new Map(), sample, nowMs),
    isRecovering,
    isAfterGate: isLate,
    runningMs: context.isRunning ? before?.runningMs ?? nowMs : undefined,
    probeFailedMs: context.hasFailedProbe ? before?.probeFailedMs ?? nowMs : undefined,
    outageMs,
    disturbedMs,
    observedMs: nowMs,
  };
}

/** Whether a check has failed so recently that its next failure would be flapping. */
export function hasRecentFault(history: History | undefined): boolean {
  return history !== undefined && history.faults.size + history.recoveries.seenMs.size > 0;
}

function hidesHealth({ check, isInconclusive }: Finding): boolean {
  return check === "talos-api" || (check === "node" && isInconclusive === true);
}

/** A health check that stops a rollout has its verdict, whatever happens to other machines. */
function dependsOnOthers({ check }: Finding, stage: ChangeStage): boolean {
  return check === "health-checks"
    ? stage === "afterRollout"
    : check === "pods" || isStaticPod(check);
}

/** A static pod has run with the change, so it is judged like a workload from now on. */
function asLateFindings(findings: readonly Finding[], stage: ChangeStage): Finding[] {
  const marked = findings.map((each): Finding => {
    if (isStaticPod(each.check)) return { ...each, item: each.check };
    // Once all machines have the change, a workload that is down on most nodes does not clear it.
    const isWorkload = ["pods", "daemon-sets"].includes(each.check) && each.item !== undefined;
    return isWorkload && stage === "afterRollout" ? { ...each, isInconclusive: false } : each;
  });
  const isApiDown = marked.some(({ check, isInconclusive }) =>
    check === "kube-apiserver" && !isInconclusive
  );
  const followsFromApi = ({ check, item }: Finding): boolean =>
    check === "kube-apiserver-readyz" || (item !== undefined && check !== "kube-apiserver");
  return isApiDown ? marked.filter((each) => !followsFromApi(each)) : marked;
}
