// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns the observations of a changed machine into its stored phase and verdicts. @module */

import type { Moment } from "../../../lib/base/listening.ts";
import { hasStayedHealthy } from "../../safety/evidence/flapping.ts";
import {
  FailedCheckSchema,
  type GateVerdict,
  GateVerdictSchema,
  type MachineObservationSpec,
  MachineObservationSpec_Operation as Operation,
  MachineObservationSpec_Phase as Phase,
  MachineObservationSpecSchema,
} from "../../../proto/gen/batuta/observation_pb.ts";
import {
  type Check,
  describeFindings,
  type Finding,
  regressions,
} from "../../safety/evidence/checks.ts";
import {
  HealthGateFailureSpec_Evidence as Evidence,
  HealthGateFailureSpecSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import type { Assessment } from "../gate/assessment.ts";
import { type Change, isAfterGate } from "./changes.ts";
import { type Failure, findGateFailure, findLateFailure } from "./failures.ts";
import type { History } from "./history.ts";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { isFailedPhase, nextPhase, type PhaseEvent, WATCH_MS } from "./phases.ts";
import { failedChecksOf, isFailureSettled } from "./verdict.ts";
import { keyOfFault } from "../../safety/evidence/lasting_faults.ts";
import { type Probe } from "../../../proto/gen/batuta/verification_pb.ts";
import { isOwnFault } from "./own_faults.ts";

type Spec = MachineObservationSpec;

const KUBELET_CHECKS: readonly Check[] = ["talos-api", "kubelet", "node-lease"];

/** Limits the size of the resource. The later checks are usually symptoms of the first. */
const MAX_FAILED_CHECKS = 32;

/** The inputs of {@linkcode nextObservation}. */
export interface ObservationFacts extends Moment {
  readonly stored: Spec | undefined;
  /** The change that the phase is about. */
  readonly change: Change;
  /** Absent if the machine was not observed. */
  readonly assessment: Assessment | undefined;
  readonly history: History | undefined;
  /** The operations that wait for a verdict. */
  readonly gates: readonly { readonly change: Change; readonly assessment: Assessment }[];
  /** A further change is being prepared. */
  readonly isPreparing: boolean;
  readonly probe: Probe | undefined;
  readonly isProbeUncertain?: boolean | undefined;
  readonly boot: string;
  readonly session: string;
}

/** The next state of a machine's observation. */
export function nextObservation(facts: ObservationFacts): Spec {
  const { change: { stage }, assessment, gates, boot, session, nowMs } = facts;
  const before = withChange(facts);
  let spec = before;
  if (stage === "preparing") spec = withEvent(before, "changing", nowMs);
  else if (assessment !== undefined) {
    spec = (isAfterGate(stage) ? judgeAfterGate : judgeInGate)(before, assessment, facts);
  }
  return {
    ...withEarlierFlapping(spec, before, facts),
    boot,
    session: gates.length > 0 ? session : "",
    verdicts: gates.map((gate) => storedVerdict(gate, spec)),
    gatedBoot: isAfterGate(stage) ? before.gatedBoot || boot : boot,
    until: stage === "afterRollout" ? before.until ?? timestampFromMs(nowMs + WATCH_MS) : undefined,
  };
}

/** Whether the machine's own components have failed, and have not recovered. */
export function hasOwnFailure(spec: Spec): boolean {
  const faults = [spec.fault, ...failedChecksOf(spec).map(keyOfFault)];
  return isFailedPhase(spec.phase) && faults.some(isOwnFault);
}

/** The stored observation. A new change gets its own evidence, but inherits a failed phase. */
function withChange({ stored, change: next, nowMs }: ObservationFacts): Spec {
  const { operation, change, stage, slotNumber, tolerated, baseline } = next;
  const subject = { operation, change, slotNumber, tolerated, baseline };
  const isSame = stored?.operation === operation && stored.change === change &&
    (stored.slotNumber === slotNumber || isAfterGate(stage));
  if (isSame) return { ...stored, ...subject };
  const fresh = create(MachineObservationSpecSchema, { ...subject, since: timestampFromMs(nowMs) });
  if (stored !== undefined) {
    const { phase, since, failedChecks, reason } = stored;
    if (!isFailedPhase(phase)) return fresh;
    const flapping = stored.failure?.isIntermittent ? stored.failure.summary : "";
    // A further change by the operation that has failed may be its undo, and must not be slowed down.
    const earlierFlapping = stored.operation === operation ? stored.earlierFlapping : flapping;
    return { ...fresh, phase, since, failedChecks, reason, earlierFlapping };
  }
  return isAfterGate(stage) ? { ...fresh, phase: Phase.PASSED } : fresh;
}

/** The new change passes its own health gate, but a healthy moment does not end the earlier failure. */
function withEarlierFlapping(spec: Spec, before: Spec, { history, nowMs }: ObservationFacts): Spec {
  const { earlierFlapping: message, phase, since, failingSince } = before;
  if (message === "" || spec.failedChecks.length > 0) return spec;
  if (history && hasStayedHealthy(history.recoveries, nowMs)) {
    return { ...spec, earlierFlapping: "" };
  }
  const failed = { ...spec, phase, since, failingSince, reason: message };
  return withFailedChecks(failed, [{ check: "node", message }], nowMs);
}

function judgeInGate(
  before: Spec,
  { observation, verdict }: Assessment,
  facts: ObservationFacts,
): Spec {
  const { change: { operation, stage, tolerated, isTimedOut = false }, history, probe, nowMs } =
    facts;
  const isPassed = stage === "inGate" && verdict.isPassed;
  const failure = findGateFailure({
    stored: storedFailure(before),
    history,
    tolerated,
    probe,
    isProbeUncertain: facts.isProbeUncertain,
    // The timeout of a configuration covers its probes too.
    isTimedOut: isTimedOut && (operation === Operation.CONFIG || !isPassed),
    nowMs,
    listening: facts.listening,
  });
  const findings = regressions(observation.findings, tolerated);
  const inBoot = before.boot === facts.boot ? before : { ...before, failingSince: undefined };
  const spec = {
    ...withFailure(withFailedChecks(inBoot, findings, nowMs), failure, nowMs),
    reason: stage === "rebooting"
      ? "the machine is rebooting"
      : verdict.reason || (failure?.summary ?? ""),
    awaited: verdict.awaited ?? "",
    isStabilizing: findings.length === 0 && !isPassed,
  };
  if (failure !== undefined) return withEvent(spec, "failedInGate", nowMs);
  if (stage === "rebooting") return withEvent(spec, "changing", nowMs);
  return withEvent(spec, isPassed ? "passed" : "stabilizing", nowMs);
}

function judgeAfterGate(
  before: Spec,
  { observation, verdict }: Assessment,
  facts: ObservationFacts,
): Spec {
  const { change: { stage, tolerated }, history, isPreparing, nowMs } = facts;
  const findings = regressions(observation.findings, tolerated);
  const stored = storedFailure(before);
  // Once the rollout has ended, only a fault of the machine's own components degrades it.
  const counts = (each: Finding): boolean =>
    stage === "inRollout"
      ? !each.isInconclusive || each.isUnreachable === true
      : !each.isInconclusive && isOwnFault(keyOfFault(each));
  const isTimedOut = isFailureSettled(before, facts) && findings.some(counts);
  // The probes run again only after the next change.
  const awaitsProbes = isPreparing && stored?.evidence === Evidence.PROBE;
  const failure = awaitsProbes
    ? stored
    : history && findLateFailure({ stored, history, tolerated, isTimedOut, nowMs });
  const hasRecovered = verdict.isPassed && !failure?.isIntermittent && !awaitsProbes;
  if (hasRecovered) {
    const healthy = withFailure(withFailedChecks(before, [], nowMs), undefined, nowMs);
    return withEvent(
      { ...healthy, reason: "", awaited: "", isStabilizing: false },
      "passed",
      nowMs,
    );
  }
  const failed = listFailedChecks(before, findings, failure);
  const spec = {
    ...withFailure(withFailedChecks(before, failed, nowMs), failure, nowMs),
    reason: failure?.summary ?? describeFindings(failed),
    awaited: "",
    isStabilizing: findings.length === 0 && (failed.length > 0 || before.phase !== Phase.PASSED),
  };
  if (failure === undefined) {
    return before.phase === Phase.PASSED ? spec : withEvent(spec, "stabilizing", nowMs);
  }
  const isOnlyReported = stage === "afterRollout" && failure.fault !== "" &&
    !isOwnFault(failure.fault);
  return isOnlyReported ? spec : withEvent(spec, "failedAfterGate", nowMs);
}

/**
 * A check stays failed until the machine passes again, so that a component in a crash loop is not
 * healthy between two crashes. A failed call ends with the next answer.
 */
function listFailedChecks(
  before: Spec,
  findings: readonly Finding[],
  failure: Failure | undefined,
): readonly Finding[] {
  const isEvidence = ({ isInconclusive, isUnreachable, item }: Finding): boolean =>
    !isInconclusive || isUnreachable === true || item !== undefined;
  if (findings.some(isEvidence)) return findings;
  const earlier = failedChecksOf(before);
  if (earlier.some(isEvidence)) return earlier;
  // A Node can flap between two observations.
  return failure?.isIntermittent ? [{ check: "node", message: failure.summary }] : findings;
}

function withFailedChecks(spec: Spec, findings: readonly Finding[], nowMs: number): Spec {
  return {
    ...spec,
    failedChecks: findings.slice(0, MAX_FAILED_CHECKS).map((each) =>
      create(FailedCheckSchema, each)
    ),
    failingSince: findings.length > 0 ? spec.failingSince ?? timestampFromMs(nowMs) : undefined,
  };
}

function storedFailure({ failure, fault }: Spec): Failure | undefined {
  return failure && { ...failure, fault };
}

function withFailure(spec: Spec, found: Failure | undefined, nowMs: number): Spec {
  if (found === undefined) return { ...spec, failure: undefined, fault: "" };
  const {
    evidence,
    component,
    summary,
    fault,
    detail = "",
    isIntermittent = false,
    isOfCluster = false,
    isUncertain = false,
  } = found;
  const isSame = spec.failure?.evidence === evidence && spec.fault === fault;
  const failure = create(HealthGateFailureSpecSchema, {
    evidence,
    component,
    summary,
    detail,
    isIntermittent,
    isOfCluster,
    isUncertain,
    detected: isSame ? spec.failure?.detected : timestampFromMs(nowMs),
  });
  return { ...spec, failure, fault };
}

function withEvent(spec: Spec, event: PhaseEvent, nowMs: number): Spec {
  const phase = nextPhase(spec.phase, event);
  return phase === spec.phase ? spec : { ...spec, phase, since: timestampFromMs(nowMs) };
}

function storedVerdict(
  { change, assessment: { verdict, observation } }: ObservationFacts["gates"][number],
  { phase, failure }: Spec,
): GateVerdict {
  // A check that keeps failing is also healthy for a period now and then.
  const isFlapping = verdict.isPassed && isFailedPhase(phase) && failure?.isIntermittent;
  return create(GateVerdictSchema, {
    ...change.gate,
    ...isFlapping ? { reason: failure.summary, isOverdue: true } : verdict,
    hasKubelet: observation.findings.every(({ check }) => !KUBELET_CHECKS.includes(check)),
  });
}
