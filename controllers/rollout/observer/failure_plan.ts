// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a changed machine has failed the health gate, and on which evidence.
 *
 * Whether the machine keeps its rollout slot does not depend on the result.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { type Probe, Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { isGateOverdue } from "../gate/return_plan.ts";
import {
  type Check,
  type Observation,
  OUTCOME_CHECKS,
  regressions,
} from "../../safety/evidence/checks.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import {
  type Counters,
  countExits,
  findCrashLoop,
  hasRecovered,
  type Sample,
} from "../../safety/evidence/crash_loops.ts";
import {
  type Circumstances,
  type Faults,
  findLastingFault,
  trackFaults,
} from "../../safety/evidence/lasting_faults.ts";
import {
  findFlapping,
  hasStayedHealthy,
  type Recoveries,
  trackRecoveries,
  withMissedFailure,
} from "../../safety/evidence/flapping.ts";
import { FAILED_MS } from "../../safety/timers.ts";

type Status = Resource<typeof ClusterMachineConfigStatus>;
type Failure =
  & Pick<
    SpecOf<typeof HealthGateFailure>,
    "evidence" | "component" | "summary" | "detail"
  >
  & { readonly isIntermittent?: boolean; readonly isOfCluster?: boolean };

/** What this process has seen of a machine in one boot with one configuration. */
export interface Watch {
  readonly counters: Counters;
  readonly sample: Sample & Pick<Observation, "awaited">;
  readonly faults: Faults;
  readonly recoveries: Recoveries;
  /** The machine has rebooted for this configuration, or has failed with an earlier one. */
  readonly isRecovering: boolean;
  /** When Talos was first seen to have finished its boot. */
  readonly runningMs?: number | undefined;
  /** Since when a probe fails. */
  readonly probeFailedMs?: number | undefined;
}

/** The inputs of the plan. */
export interface FailureFacts {
  readonly current: Resource<typeof HealthGateFailure> | undefined;
  readonly verification: Resource<typeof ConfigVerification> | undefined;
  readonly live: LiveStatus | undefined;
  /** The checks that failed before the change. */
  readonly tolerated: readonly string[];
  /** Absent while the machine does not run its new configuration yet. */
  readonly watch: Watch | undefined;
  /** The machine is out of service and does not run, which neither proves nor ends a failure. */
  readonly isSuspended?: boolean;
  readonly nowMs: number;
}

/** Reads the component's log. For a new failure, it also finds the suspect patches. */
export interface Diagnosis extends Pick<Failure, "component" | "evidence"> {
  readonly isNew: boolean;
}

const POLL_MS = 3_000;
const SLOW_POLL_MS = 10_000;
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

/** Whether a machine has a change that has not passed the health gate. */
export function isInGate(status: Status | undefined): status is Status {
  return status !== undefined && status.spec.gate !== GateState.NONE && !status.spec.removal;
}

function failedProbe({ spec }: Status, { verification }: Pick<FailureFacts, "verification">) {
  if (verification?.spec.configSha256 !== spec.clusterMachineConfigSha256) return undefined;
  return verification.spec.probes.find(({ baseline, result }) =>
    baseline === Result.PASSED && result === Result.FAILED
  );
}

/** Adds an observation. */
export function advanceWatch(
  before: Watch | undefined,
  status: Status,
  sample:
    & Sample
    & Circumstances
    & Partial<Pick<Observation, "instances" | "awaited" | "readySince">>,
  facts: Pick<FailureFacts, "verification" | "live" | "nowMs" | "tolerated" | "current">,
): Watch {
  const { live, tolerated, current, nowMs } = facts;
  const [earlier, findings] = [
    before?.faults ?? new Map(),
    regressions(withMissedFailure(sample, before?.recoveries), tolerated),
  ];
  const faults = trackFaults(earlier, findings, sample, nowMs);
  const isRecovering = before?.isRecovering ??
    (status.spec.preRebootBootId !== "" || current !== undefined);
  const step = { ...sample, earlier, faults, findings, isRecovering };
  return {
    sample,
    faults,
    recoveries: trackRecoveries(before?.recoveries, step, nowMs),
    isRecovering,
    counters: countExits(before?.counters ?? new Map(), sample, nowMs),
    runningMs: live?.stage === Stage.MACHINE_STAGE_RUNNING ? before?.runningMs ?? nowMs : undefined,
    probeFailedMs: failedProbe(status, facts) && (before?.probeFailedMs ?? nowMs),
  };
}

/** Plans the HealthGateFailure of a machine. */
export function planFailure(
  status: Status | undefined,
  facts: FailureFacts,
): Plan<typeof HealthGateFailure, Diagnosis> {
  if (!isInGate(status)) {
    return { kind: "destroy", reason: "the machine is not in the health gate" };
  }
  const { clusterMachineConfigSha256: sha256, applyingSha256, lastChange } = status.spec;
  const before = facts.current?.spec ?? create(HealthGateFailure.schema);
  const stored = before.configSha256 === sha256 ? before : undefined;
  const failure = applyingSha256 === "" ? findFailure(status, stored, facts) : undefined;
  const write = { kind: "write", labels: status.metadata.labels } as const;
  if (applyingSha256 !== "" && runsAgain(before, facts)) {
    return { kind: "destroy", reason: "the machine has recovered before its next change" };
  }
  if (failure === undefined) {
    // The start time and the suspects are kept, in case the machine fails again.
    return facts.current === undefined
      ? { kind: "destroy", reason: "the machine has not failed", retryAfterMs: POLL_MS }
      : { ...write, spec: { ...before, configSha256: "" }, retryAfterMs: POLL_MS };
  }
  const { evidence, component, summary, detail, isIntermittent = false, isOfCluster = false } =
    failure;
  const now = timestampFromMs(facts.nowMs);
  const isSame = stored?.evidence === evidence && stored.component === component;
  const spec = {
    ...before,
    ...{ evidence, component, summary, detail, isIntermittent, isOfCluster },
    configSha256: sha256,
    since: before.since ?? lastChange?.time ?? now,
    ...!isSame && { detected: now, log: [], errorLine: "" },
  };
  const lacksLog = component !== "" && spec.log.length === 0 && facts.live !== undefined;
  const isNew = stored === undefined;
  return {
    ...write,
    spec,
    ...(isNew || lacksLog) && { action: { component, evidence, isNew } },
    retryAfterMs: evidence === Evidence.TIMEOUT ? SLOW_POLL_MS : POLL_MS,
  };
}

/** The record of a stopped component waives the drain of the next change, so it must not outlive it. */
function runsAgain({ evidence, component }: Failure, facts: FailureFacts): boolean {
  const { watch, tolerated, nowMs } = facts;
  if (watch === undefined || regressions(watch.sample.findings, tolerated).length > 0) return false;
  return evidence === Evidence.TIMEOUT ||
    evidence === Evidence.CRASH_LOOP && hasRecovered(watch.counters, component, nowMs);
}

/** A stored failure stands until it is disproved, so it outlasts a restart of the server. */
function findFailure(
  status: Status,
  stored: Failure | undefined,
  facts: FailureFacts,
): Failure | undefined {
  const { watch, tolerated, nowMs } = facts;
  if (facts.isSuspended) return stored;
  const counters = watch?.counters ?? new Map();
  const hasLasted = (sinceMs: number | undefined, ms: number) => nowMs - (sinceMs ?? nowMs) >= ms;
  const component = findCrashLoop(counters, tolerated);
  if (component !== undefined) {
    const summary = `${component === "cri" ? "containerd" : component} keeps exiting`;
    return { evidence: Evidence.CRASH_LOOP, component, summary, detail: "" };
  }
  if (
    stored?.evidence === Evidence.CRASH_LOOP && !hasRecovered(counters, stored.component, nowMs)
  ) {
    return stored;
  }
  const outcome = findFailedOutcome(stored, facts);
  if (outcome !== undefined) return outcome;
  const probe = failedProbe(status, facts);
  if (
    probe &&
    (stored?.evidence === Evidence.PROBE || hasLasted(watch?.probeFailedMs, PROBE_FAILED_MS))
  ) return ofProbe(probe);
  const finding = regressions(watch?.sample.findings ?? [], tolerated).find(({ isInconclusive }) =>
    !isInconclusive
  );
  // The long timeout of a reboot is for the firmware. After the boot, the short one applies.
  const isLate = finding !== undefined &&
    (stored?.evidence === Evidence.TIMEOUT || hasLasted(watch?.runningMs, FAILED_MS));
  if (!isLate && !isGateOverdue(status, facts)) return undefined;
  // Storage may need longer to recover than a machine needs to boot.
  if (watch?.sample.awaited && regressions(watch.sample.findings, tolerated).length === 0) {
    return undefined;
  }
  if (stored?.evidence === Evidence.TIMEOUT && stored.component !== "") return stored;
  const log = finding && LOGS[finding.check] || "";
  const pod = watch?.sample.pods.find(({ name }) => name === log);
  return {
    evidence: Evidence.TIMEOUT,
    // A container that was never created has no log.
    component: pod?.status?.reason && !pod.status.exitedContainer ? "cri" : log,
    summary: "the health gate fails",
    detail: "",
  };
}

function findFailedOutcome(
  stored: Failure | undefined,
  { watch, tolerated, nowMs }: FailureFacts,
): Failure | undefined {
  if (stored?.evidence === Evidence.OUTCOME) {
    const isDisproved = watch?.faults.size === 0 &&
      (!stored.isIntermittent || hasStayedHealthy(watch.recoveries, nowMs)) &&
      !regressions(watch.sample.findings, tolerated).some(({ check }) =>
        ["talos-api", "kubelet", "node", "health-checks"].includes(check) ||
        OUTCOME_CHECKS.some((each) => each === check)
      );
    return isDisproved ? undefined : stored;
  }
  const lasting = watch && findLastingFault(watch.faults, watch.isRecovering);
  const finding = lasting ?? (watch && findFlapping(watch.faults, watch.recoveries));
  // A failing controller is the usual reason why a setting has no effect.
  const isLogged = watch?.sample.findings.some(({ check }) => check === "controllers");
  return finding && {
    evidence: Evidence.OUTCOME,
    component: isLogged ? "controller-runtime" : LOGS[finding.check] ?? "",
    summary: finding.message,
    isIntermittent: lasting === undefined,
    isOfCluster: finding.check === "health-checks",
    detail: "",
  };
}

function ofProbe({ kind, message }: Probe): Failure {
  const component = kind === "container" || kind === "pull" ? LOGS[kind] ?? "" : "";
  return {
    evidence: Evidence.PROBE,
    component,
    summary: `the ${kind} probe fails`,
    detail: message,
  };
}
