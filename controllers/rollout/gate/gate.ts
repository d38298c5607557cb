// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The health gate that every disruptive operation uses.
 *
 * Evidence is collected on demand, so a machine that is not part of an operation costs nothing.
 * Watches supply it, but an observation that lets a machine pass needs answers from the machine and
 * from the API server, because a silent watch may be dead.
 *
 * Progress is kept in memory only: after a server restart the stabilization period starts again.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import {
  group,
  lookup,
  one,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { AppliedPatches } from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { stabilizationMsOf } from "../../../resources/maintenance/timings.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { ClusterRiskStatus, RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { TARGET } from "../../shared/talos_target.ts";
import {
  evaluate,
  type Evidence,
  type Finding,
  type Observation,
  regressions,
} from "../../safety/evidence/checks.ts";
import { HEALTH_CHECK_INPUTS, withHealthChecks } from "../../safety/evidence/check_evidence.ts";
import type { CheckCalls } from "../../safety/evidence/health_checks.ts";
import {
  collectEvidence,
  type EvidencePorts,
  type Subject,
} from "../../safety/evidence/evidence.ts";
import { baselineOf, hasFailedCall, withOutcomes } from "../../safety/evidence/outcomes.ts";
import { isCanaryDrain } from "../../safety/guards/operation_ids.ts";
import { hasHadGoodPatches } from "./restored_patches.ts";
import { advance, isMidPeriod, type Progress, type Verdict } from "./stabilization.ts";

/** The external dependencies of the health gate. */
export interface HealthPorts extends EvidencePorts {
  readonly kubernetes: EvidencePorts["kubernetes"] & CheckCalls;
  readonly clock: Pick<Clock, "nowMs">;
}

const INPUTS = {
  member: one(ClusterMachine),
  machine: one(Machine),
  applied: one(ClusterMachineConfigStatus),
  failure: one(HealthGateFailure),
  patches: one(AppliedPatches),
  secret: parent(ClusterSecret, LABEL_CLUSTER),
  live: LIVE_STATUS,
  target: TARGET,
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  risks: lookup(ClusterRiskStatus, RiskAcknowledgement),
  ...KUBERNETES_TARGET_INPUTS,
  ...HEALTH_CHECK_INPUTS,
};

/** The input that lets a controller's `gather` use the gate. It triggers no reconciliation. */
export const HEALTH_SOURCES = unread(quiet(group(INPUTS)));

/** Reads {@linkcode HEALTH_SOURCES}. */
export type HealthReader = ReaderOf<typeof INPUTS>;

/** The interval at which a caller repeats a check that has not passed, in ms. */
export const HEALTH_POLL_MS = 1_000;

/** How long watches alone stand for an observation that lets no machine pass, in ms. */
export const WATCHED_MS = 15_000;

/** Observations that are further apart do not prove continuous health, in ms. */
const MAX_GAP_MS = 120_000;

/**
 * A failure before a change counts as persistent after two stabilization periods, but at least
 * after this time, in ms.
 */
const MIN_SETTLE_MS = 3_000;

/** A machine that has not passed after this time, counted within one boot, may need a fix, in ms. */
const OVERDUE_MS = 60_000;

/** A machine that has passed may fail for this long while something restarts, in ms. */
const RESTART_GRACE_MS = 120_000;

/** A change that a machine has received. */
export interface GatedChange {
  /** Identifies the change. Evidence about another change, or another boot, does not count. */
  readonly change: string;
  /** The checks that failed before the change. */
  readonly tolerated?: readonly string[] | undefined;
  /** Without it, the outcome checks are not run. */
  readonly baseline?: OutcomeBaseline | undefined;
  /** Makes `assess` return a baseline. */
  readonly takesBaseline?: boolean;
}

/** The failed checks of a machine, and whether the failures are persistent. */
export interface Baseline {
  readonly findings: readonly Finding[];
  /** False while the failures are new: a component may only be starting. */
  readonly isSettled: boolean;
  /** Before a change: what the outcome checks will compare the machine with. */
  readonly outcomes?: OutcomeBaseline | undefined;
}

/** Checks machines by ID. An unreachable machine fails its checks; it causes no exception. */
export interface HealthGate {
  /** The checks that fail now. A caller that only reports them passes {@linkcode WATCHED_MS}. */
  inspect(
    machine: string,
    reader: HealthReader,
    signal: AbortSignal,
    maxAgeMs?: number,
  ): Promise<readonly Finding[]>;
  /**
   * Like `inspect`, but called before a change, to find the failures that the change did not cause.
   */
  baseline(machine: string, reader: HealthReader, signal: AbortSignal): Promise<Baseline>;
  /** Whether a machine has been healthy for the stabilization period. Call it repeatedly. */
  check(
    machine: string,
    change: GatedChange,
    reader: HealthReader,
    signal: AbortSignal,
  ): Promise<Verdict>;
  /** The results of `check` and `inspect`, from one observation. */
  assess(
    machine: string,
    change: GatedChange,
    reader: HealthReader,
    signal: AbortSignal,
  ): Promise<{ readonly verdict: Verdict } & Omit<Baseline, "isSettled">>;
  /**
   * Like `inspect` for a machine that has passed the gate. A failure is reported until the machine
   * has passed again, so that a component in a crash loop is not healthy between two crashes.
   */
  recheck(
    machine: string,
    change: GatedChange,
    reader: HealthReader,
    signal: AbortSignal,
    maxAgeMs?: number,
  ): Promise<Baseline>;
}

interface Tracked {
  readonly key: string;
  readonly firstObservedMs: number;
  readonly observedMs: number;
  readonly progress: Progress;
  readonly stabilizationMs: number;
  /** The last regressions that a recheck found, until the machine passes again. */
  failures: readonly Finding[];
  /** When the first of these regressions was found. */
  failedMs: number | undefined;
}

/** Creates a gate. Each controller has its own. */
export function createHealthGate(ports: HealthPorts): HealthGate {
  const tracked = new Map<string, Tracked>();
  const failing = new Map<string, { readonly sinceMs: number; readonly observedMs: number }>();
  const track = async (
    id: string,
    gated: GatedChange,
    maxAgeMs: number,
    ...rest: [HealthReader, AbortSignal]
  ) => {
    const { evidence, observation, boot, stabilizationMs } = await observe(
      ports,
      id,
      ...rest,
      gated.takesBaseline ? "new" : gated.baseline,
      maxAgeMs,
    );
    const { change, tolerated = [] } = gated;
    const nowMs = ports.clock.nowMs();
    prune(tracked, nowMs);
    const key = `${boot} ${change}`;
    const before = tracked.get(id)?.key === key ? tracked.get(id) : undefined;
    const criteria = { tolerated, stabilizationMs };
    const { progress, verdict: own } = advance(
      before?.progress ?? {},
      observation,
      criteria,
      nowMs,
    );
    const flapping = own.isPassed ? await readFlapping(id, rest[0]) : undefined;
    const verdict = flapping === undefined ? own : { isPassed: false, reason: flapping };
    const { firstObservedMs = nowMs, failures = [], failedMs } = before ?? {};
    const entry = {
      key,
      firstObservedMs,
      observedMs: nowMs,
      progress,
      stabilizationMs,
      failures,
      failedMs,
    };
    tracked.delete(id);
    tracked.set(id, entry);
    const found = regressions(observation.findings, tolerated);
    return { entry, evidence, verdict, findings: observation.findings, failures: found };
  };
  const assess: HealthGate["assess"] = async (id, change, reader, signal) => {
    const last = tracked.get(id);
    const isWatched = last !== undefined && !change.takesBaseline &&
      isMidPeriod(last.progress, last.stabilizationMs, ports.clock.nowMs());
    const watched = isWatched ? await track(id, change, WATCHED_MS, reader, signal) : undefined;
    // The period may have ended, or begun again, during that observation.
    const isDecisive = watched === undefined || watched.verdict.isPassed ||
      watched.entry.progress.healthy?.sinceMs === watched.entry.observedMs;
    if (isDecisive && isWatched) tracked.set(id, last);
    const { entry, evidence, verdict, findings } = isDecisive
      ? await track(id, change, 0, reader, signal)
      : watched;
    const isOverdue = !verdict.isPassed && entry.observedMs - entry.firstObservedMs >= OVERDUE_MS;
    const outcomes = change.takesBaseline ? baselineOf(evidence) : undefined;
    return { verdict: isOverdue ? { ...verdict, isOverdue } : verdict, findings, outcomes };
  };
  return {
    inspect: async (id, reader, signal, maxAgeMs) =>
      (await observe(ports, id, reader, signal, undefined, maxAgeMs)).observation.findings,
    baseline: async (id, reader, signal) => {
      const { evidence, observation: { findings }, stabilizationMs } = await observe(
        ports,
        id,
        reader,
        signal,
        "new",
      );
      const outcomes = baselineOf(evidence);
      const nowMs = ports.clock.nowMs();
      prune(failing, nowMs);
      const { sinceMs = nowMs } = failing.get(id) ?? {};
      failing.delete(id);
      // Without a CNI no Node is ready, and the other checks still guard the change.
      if (findings.every(({ check }) => check === "node") && !hasFailedCall(evidence)) {
        return { findings, outcomes, isSettled: true };
      }
      failing.set(id, { sinceMs, observedMs: nowMs });
      const settleMs = Math.max(2 * stabilizationMs, MIN_SETTLE_MS);
      return { findings, outcomes, isSettled: Math.abs(nowMs - sinceMs) >= settleMs };
    },
    assess,
    check: async (...request) => (await assess(...request)).verdict,
    recheck: async (id, change, reader, signal, maxAgeMs = 0) => {
      const ageMs = tracked.get(id)?.failures.length ? 0 : maxAgeMs;
      const { entry, verdict, failures } = await track(id, change, ageMs, reader, signal);
      if (failures.length > 0 || verdict.isPassed) entry.failures = failures;
      const { observedMs, stabilizationMs, failedMs = observedMs } = entry;
      entry.failedMs = entry.failures.length > 0 ? failedMs : undefined;
      const isSettled = observedMs - failedMs >= RESTART_GRACE_MS + stabilizationMs;
      return { findings: entry.failures, isSettled };
    },
  };
}

/** A check that keeps failing with the present configuration is also healthy for a period now and then. */
async function readFlapping(id: string, reader: HealthReader): Promise<string | undefined> {
  const failure = (await reader.find(HealthGateFailure, id))?.spec;
  if (!failure?.isIntermittent) return undefined;
  const status = (await reader.find(ClusterMachineConfigStatus, id))?.spec;
  return status?.clusterMachineConfigSha256 === failure.configSha256 ? failure.summary : undefined;
}

/** Forgets the machines that are no longer observed. The entries are in the order of observation. */
function prune(entries: Map<string, { readonly observedMs: number }>, nowMs: number): void {
  for (const [id, { observedMs }] of entries) {
    if (Math.abs(nowMs - observedMs) <= MAX_GAP_MS) break;
    entries.delete(id);
  }
}

async function acceptsMisfits(cluster: string, reader: HealthReader): Promise<boolean> {
  for (const { id, code } of (await reader.find(ClusterRiskStatus, cluster))?.spec.risks ?? []) {
    if (code !== RiskReason.WorkloadWithoutRoom.code) continue;
    if (await reader.find(RiskAcknowledgement, id)) return true;
  }
  return false;
}

/** Observes a machine once, without recording anything. */
export async function observe(
  ports: HealthPorts,
  id: string,
  reader: HealthReader,
  signal: AbortSignal,
  before?: Subject["baseline"],
  maxAgeMs = 0,
): Promise<
  { evidence: Evidence; observation: Observation; boot: string; stabilizationMs: number }
> {
  const { labels = {} } = (await reader.find(ClusterMachine, id))?.metadata ?? {};
  const facts = await readInputs(INPUTS, { metadata: { id, labels } }, reader);
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
  // In this step of a Kubernetes CA rotation no pod trusts the API. The next step restarts them.
  const isCutOff = facts.secret?.spec.rotationStep === RotationStep.ISSUE_FIRST &&
    facts.secret.spec.extraCerts?.k8s !== undefined;
  const isRestored = hasHadGoodPatches({
    failure: facts.failure?.spec,
    patches: facts.patches?.spec,
    changedMs: instantMs(facts.applied?.spec.lastChange?.time),
    nowMs: ports.clock.nowMs(),
  });
  const baseline = typeof before === "object" && (isCutOff || isRestored)
    ? { ...before, applications: [], ...isCutOff && { daemonSets: [] } }
    : before;
  const collected = await collectEvidence(ports, {
    baseline,
    maxAgeMs,
    isControlPlane,
    live: facts.machine?.spec.connected === true ? facts.live : undefined,
    target: facts.target,
    cluster: await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader),
  }, signal);
  const evidence = {
    ...collected,
    config: facts.applied?.spec.redactedCurrentMachineConfig,
    isDrainedAsCanary: isCanaryDrain(facts.applied?.spec.disruptionTicket ?? ""),
    acceptsMisfits: before === "new" && await acceptsMisfits(labels[LABEL_CLUSTER] ?? "", reader),
  };
  const observation = evaluate(evidence);
  const observed = {
    evidence,
    observation: typeof baseline === "object"
      ? withOutcomes(observation, evidence, baseline)
      : observation,
    boot: facts.target?.boot ?? "",
    stabilizationMs: stabilizationMsOf(facts.maintenance?.spec, isControlPlane),
  };
  return withHealthChecks(ports, observed, { id, labels, baseline, maxAgeMs }, reader, signal);
}
