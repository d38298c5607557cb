// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a changed machine has failed, and on which evidence. A stored failure stands until
 * it is disproved, so it outlasts a restart of the server.
 *
 * @module
 */

import { listenedMs, type Moment } from "../../../lib/base/listening.ts";
import {
  type Check,
  describeFindings,
  type Finding,
  OUTCOME_CHECKS,
  regressions,
} from "../../safety/evidence/checks.ts";
import {
  type HealthGateFailureSpec,
  HealthGateFailureSpec_Evidence as Evidence,
} from "../../../proto/gen/batuta/incident_pb.ts";
import type { History } from "./history.ts";
import { findCrashLoop, hasRecovered } from "../../safety/evidence/crash_loops.ts";
import { findFlapping, hasStayedHealthy } from "../../safety/evidence/flapping.ts";
import {
  type Faults,
  findLastingFault,
  isUnobservable,
  keyOfFault,
} from "../../safety/evidence/lasting_faults.ts";
import { isOfHealthCheck } from "../../safety/probes/results.ts";
import { FAILED_MS } from "../../safety/timers.ts";
import { type Probe } from "../../../proto/gen/batuta/verification_pb.ts";
import { isOwnFault } from "./own_faults.ts";

/** The evidence of a failure. */
export interface Failure extends Pick<HealthGateFailureSpec, "evidence" | "component" | "summary"> {
  /** The failed check, as CHECK/ITEM; empty for a timeout and a probe. */
  readonly fault: string;
  readonly detail?: string;
  readonly isIntermittent?: boolean;
  readonly isOfCluster?: boolean;
  readonly isUncertain?: boolean;
}

/** What a failure follows from. */
export interface FailureFacts extends Moment {
  readonly stored: Failure | undefined;
  /** Absent while the machine reboots. */
  readonly history: History | undefined;
  readonly tolerated: readonly string[];
  /** A probe that passed before the change, and fails now. */
  readonly probe?: Probe | undefined;
  /** That probe is a health check, and something else has changed since its baseline. */
  readonly isProbeUncertain?: boolean | undefined;
  /** The machine has used up its time to pass, or to recover. */
  readonly isTimedOut: boolean;
}

/**
 * A change has failed if a probe fails for this long. It runs again every 5 seconds, because one
 * failure may be a lost packet.
 *
 * @limit Rollouts
 */
const PROBE_FAILED_MS = 15_000;

/** The log that explains a failed check or probe. For the others it is the kernel log. */
const LOGS: Readonly<Partial<Record<Check | "container" | "pull", string>>> = {
  "kubelet": "kubelet",
  "node": "kubelet",
  "node-lease": "kubelet",
  "etcd": "etcd",
  "etcd-config": "controller-runtime",
  "kubelet-config": "controller-runtime",
  "static-pod-config": "controller-runtime",
  "kube-apiserver": "kube-apiserver",
  "kube-apiserver-readyz": "kube-apiserver",
  "kube-controller-manager": "kube-controller-manager",
  "kube-scheduler": "kube-scheduler",
  "controllers": "controller-runtime",
  "container": "cri",
  "pull": "cri",
};

/** While one of these fails, a failed outcome may only be hidden. */
const OF_OUTCOMES: readonly Check[] = [
  "talos-api",
  "kubelet",
  "node",
  "health-checks",
  ...OUTCOME_CHECKS,
];

const TIMEOUT: Failure = {
  evidence: Evidence.TIMEOUT,
  component: "",
  summary: "the health gate fails",
  fault: "",
};

/** The failure of a machine in the health gate. */
export function findGateFailure(facts: FailureFacts): Failure | undefined {
  return findCrashing(facts) ?? findFailedOutcome(facts) ?? findFailedProbe(facts) ??
    findTimeout(facts);
}

/** The failure of a machine that has left the health gate. Its own components come first. */
export function findLateFailure(
  facts: FailureFacts & { readonly history: History },
): Failure | undefined {
  const { stored, history, isTimedOut } = facts;
  // A fault that is only remembered, between two crashes, is no fresh evidence.
  const fresh = [...history.faults].filter(([, { seenMs }]) => seenMs === history.observedMs);
  const found = [
    ...stored !== undefined && stillFails(stored, facts) ? [stored] : [],
    ...fresh.flatMap((fault) => judgeFaults(new Map([fault]), history) ?? []),
  ];
  const failure = findCrashing(facts) ?? found.find(({ fault }) => isOwnFault(fault)) ?? found[0];
  if (failure !== undefined) return failure;
  const findings = listRegressions(facts);
  if (findings.length === 0) return undefined;
  if (stored?.evidence === Evidence.TIMEOUT) return stored;
  return isTimedOut ? { ...TIMEOUT, summary: describeFindings(findings) } : undefined;
}

function stillFails(
  { evidence, fault, isIntermittent }: Failure,
  facts: FailureFacts & { readonly history: History },
): boolean {
  const { history, nowMs } = facts;
  if (evidence !== Evidence.OUTCOME) return false;
  if (isIntermittent && !hasStayedHealthy(history.recoveries, nowMs)) return true;
  const findings = listRegressions(facts);
  return history.faults.has(fault) || isUnobservable(findings) ||
    findings.some(({ check }) => fault.startsWith(`${check}/`));
}

function listRegressions({ history, tolerated }: FailureFacts): Finding[] {
  return regressions(history?.sample.findings ?? [], tolerated);
}

function hasLasted(sinceMs: number | undefined, ms: number, facts: FailureFacts): boolean {
  return sinceMs !== undefined && listenedMs(facts, sinceMs) >= ms;
}

function findCrashing({ stored, history, tolerated, nowMs }: FailureFacts): Failure | undefined {
  const counters = history?.counters ?? new Map();
  const component = findCrashLoop(counters, tolerated);
  if (component !== undefined) {
    const summary = `${component === "cri" ? "containerd" : component} keeps exiting`;
    const check = component === "cri" ? "services" : component;
    return { evidence: Evidence.CRASH_LOOP, component, summary, fault: `${check}/` };
  }
  if (stored?.evidence !== Evidence.CRASH_LOOP) return undefined;
  return hasRecovered(counters, stored.component, nowMs) ? undefined : stored;
}

function findFailedOutcome(facts: FailureFacts): Failure | undefined {
  const { stored, history, nowMs } = facts;
  if (stored?.evidence !== Evidence.OUTCOME) return history && judgeFaults(history.faults, history);
  if (history === undefined || history.faults.size > 0) return stored;
  const mayReturn = stored.isIntermittent && !hasStayedHealthy(history.recoveries, nowMs);
  const mayBeHidden = listRegressions(facts).some(({ check }) => OF_OUTCOMES.includes(check));
  return mayReturn || mayBeHidden ? stored : undefined;
}

/** The fault that has returned or lasted. */
function judgeFaults(
  faults: Faults,
  { isRecovering, recoveries, sample }: History,
): Failure | undefined {
  const lasting = findLastingFault(faults, isRecovering);
  const finding = lasting ?? findFlapping(faults, recoveries);
  // A failing controller is the usual reason why a setting has no effect.
  const isLogged = sample.findings.some(({ check }) => check === "controllers");
  return finding && {
    evidence: Evidence.OUTCOME,
    component: isLogged ? "controller-runtime" : LOGS[finding.check] ?? "",
    summary: finding.message,
    fault: keyOfFault(finding),
    isIntermittent: lasting === undefined,
    isOfCluster: finding.check === "health-checks",
    ...finding.isUncertain && { isUncertain: true },
  };
}

function findFailedProbe(facts: FailureFacts): Failure | undefined {
  const { stored, history, probe } = facts;
  const isLasting = stored?.evidence === Evidence.PROBE ||
    hasLasted(history?.probeFailedMs, PROBE_FAILED_MS, facts);
  if (probe === undefined || !isLasting) return undefined;
  const { kind, message: detail } = probe;
  const component = kind === "container" || kind === "pull" ? LOGS[kind] ?? "" : "";
  return {
    evidence: Evidence.PROBE,
    component,
    summary: `the ${kind} probe fails`,
    detail,
    fault: "",
    ...isOfHealthCheck(probe) && { isOfCluster: true },
    ...(facts.isProbeUncertain || stored?.isUncertain) && { isUncertain: true },
  };
}

function findTimeout(facts: FailureFacts): Failure | undefined {
  const { stored, history, isTimedOut } = facts;
  const findings = listRegressions(facts);
  const finding = findings.find(({ isInconclusive }) => !isInconclusive);
  const wasTimedOut = stored?.evidence === Evidence.TIMEOUT;
  // The long timeout of a reboot is for the firmware. After the boot, the short one applies.
  const isLate = finding !== undefined &&
    (wasTimedOut || hasLasted(history?.runningMs, FAILED_MS, facts));
  if (!isLate && !isTimedOut) return undefined;
  // Storage may need longer to recover than a machine needs to boot.
  if (history?.sample.awaited && findings.length === 0) return undefined;
  if (wasTimedOut && stored.component !== "") return stored;
  const log = (finding && LOGS[finding.check]) ?? "";
  const status = history?.sample.pods.find(({ name }) => name === log)?.status;
  // A container that was never created has no log.
  return { ...TIMEOUT, component: status?.reason && !status.exitedContainer ? "cri" : log };
}
