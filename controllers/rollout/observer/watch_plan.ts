// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a patch has degraded machines that had passed the health gate.
 *
 * The patch is the cause if most changed machines degrade, and comparable unchanged ones do not. It
 * is not if an unchanged machine has the same fault. In every other case one machine is rolled back,
 * and the result decides. The rollbacks follow from the verdict (`rollback/late_rollback.ts`).
 *
 * Workloads also fail and recover for reasons of their own. So a short fault of one raises no
 * suspicion, and only a fault on a second machine takes the patch from all.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  type ConfigRollbackSpec,
  HealthGateFailureSpec_Evidence as Evidence,
  type LateFailure,
  LateFailure_Verdict as Verdict,
  LateFailureSchema,
  type SuspectPatch,
  type WatchedMachine,
} from "../../../proto/gen/batuta/incident_pb.ts";
import type { ClusterMaintenanceSpec } from "../../../proto/gen/batuta/maintenance_pb.ts";
import {
  isRetried,
  patchOfVersion,
  sharesVersion,
} from "../../../resources/config/patch_versions.ts";
import type { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { Check } from "../../safety/evidence/checks.ts";
import { keyOfFault } from "../../safety/evidence/lasting_faults.ts";
import { FLAPPING_MS } from "../../safety/evidence/flapping.ts";
import { isChanged, isComparable, machineOf, type Member } from "./watch_sample.ts";
import {
  type Degradation,
  isOfWorkload,
  listDegradations,
  listFaults,
  RECOVERY_MS,
  type Symptoms,
} from "./watch_symptoms.ts";

/** The inputs of the plan. */
export interface WatchFacts {
  readonly sample: readonly WatchedMachine[];
  readonly failure: LateFailure | undefined;
  readonly members: ReadonlyMap<string, Member>;
  readonly symptoms: ReadonlyMap<string, Symptoms>;
  /** By machine, the rollbacks that this watch has asked for. */
  readonly lateRollbacks: ReadonlyMap<string, ConfigRollbackSpec>;
  /** When the suspect got its earlier patches back; absent until then. */
  readonly restoredMs?: number | undefined;
  readonly policy: ClusterMaintenanceSpec | undefined;
  /** Finds a machine's changes in the history. Expensive. */
  readonly suspectsOf: (entry: WatchedMachine) => SuspectPatch[];
  readonly startedMs: number;
  readonly nowMs: number;
}

/** The interval at which a watched machine is checked, in ms. */
export const WATCH_POLL_MS = 4_000;

/** A rollback has healed a machine when the fault has stayed away for this long. @limit Rollouts */
const HEALED_MS = 30_000;
/** If the cause is unclear, a workload must be down for this long before a machine is rolled back. @limit Rollouts */
const WORKLOAD_DOWN_MS = 180_000;
/** Within this time after a verdict, each machine that it concerns has its ConfigRollback, in ms. */
const FOLLOW_MS = 60_000;
/** A rollback that has shown nothing after this time stays, and the watch of its machine ends, in ms. */
const UNDECIDED_MS = 30 * 60_000;
/** A fault that a rollback has not healed is reported for at least this long, in ms. */
const REPORT_MS = 30 * 60_000;

/** The user's checks fail on every machine alike, so no unchanged machine clears or blames a change. */
const CLUSTER_WIDE: readonly Check[] = ["health-checks"];

/** Plans the RolloutWatch of a cluster. */
export function planWatch(facts: WatchFacts): Plan<typeof RolloutWatch> {
  const stored = facts.failure && followFailure(facts.failure, facts);
  const isOpen = stored !== undefined && stored.verdict !== Verdict.UNRELATED;
  // The entry of a former suspect describes a configuration that the machine may no longer have.
  const wasSuspect = facts.failure?.verdict === Verdict.SUSPECTED && stored !== facts.failure;
  const sample = facts.sample.filter((entry) =>
    !wasSuspect || machineOf(entry) !== facts.failure?.machine
  );
  const failure = isOpen ? stored : findFailure({ ...facts, sample, failure: stored }) ?? stored;
  const machines = sample.filter(({ changes }) =>
    failure?.verdict !== Verdict.CONFIRMED || !sharesVersion(changes, failure.changes)
  );
  if (failure === undefined && !machines.some(isChanged)) {
    return { kind: "destroy", reason: "no patch has been rolled out lately" };
  }
  return {
    kind: "write",
    spec: { machines, failure },
    ...failure?.verdict === Verdict.UNRELATED && {
      waiting: {
        ...RolloutReason.RollbackDidNotHeal(
          failure.machine,
          failure.changes.map(patchOfVersion),
          failure.failure?.summary ?? "",
        ),
        sinceMs: instantMs(failure.failure?.detected),
      },
    },
    retryAfterMs: machines.length > 0 ? WATCH_POLL_MS : FOLLOW_MS,
  };
}

/** The next state of a failure; absent when it has ended. */
function followFailure(failure: LateFailure, facts: WatchFacts): LateFailure | undefined {
  const { lateRollbacks, sample, startedMs, nowMs } = facts;
  if (isRetried(failure, facts.policy)) return undefined;
  const decidedMs = instantMs(failure.decided);
  const isNew = nowMs - Math.max(decidedMs, startedMs) < FOLLOW_MS;
  switch (failure.verdict) {
    case Verdict.SUSPECTED:
      return isNew || lateRollbacks.has(failure.machine) ? judgeSuspect(failure, facts) : undefined;
    case Verdict.CONFIRMED:
      return isNew || lateRollbacks.values().some(({ isComplete }) => !isComplete)
        ? failure
        : undefined;
    default: {
      const isWatched = sample.some(({ changes }) => sharesVersion(changes, failure.changes));
      return isWatched || nowMs - decidedMs < REPORT_MS ? failure : undefined;
    }
  }
}

/** Whether the rollback of the suspect has healed it. A machine that does not answer decides nothing. */
function judgeSuspect(failure: LateFailure, facts: WatchFacts): LateFailure | undefined {
  const { restoredMs, nowMs } = facts;
  const symptoms = facts.symptoms.get(failure.machine);
  const isQuiet = (isSlow: boolean): boolean =>
    nowMs - Math.max(symptoms?.healedMs ?? nowMs, restoredMs ?? 0) >=
      (isSlow || failure.failure?.isIntermittent ? FLAPPING_MS : HEALED_MS);
  const decide = (verdict: Verdict) => ({ ...failure, verdict, decided: timestampFromMs(nowMs) });
  if (restoredMs === undefined) {
    if (!isQuiet(false) || facts.members.get(failure.machine)?.isInGate) return failure;
    // The machine has recovered with the change. A rollback that has not begun is not needed.
    return facts.lateRollbacks.get(failure.machine)?.restored
      ? decide(Verdict.UNRELATED)
      : undefined;
  }
  if (isQuiet(false)) {
    if (!isOfWorkload(failure.fault) || failsElsewhere(failure, restoredMs, facts)) {
      return decide(Verdict.CONFIRMED);
    }
    if (symptoms?.hasLeft) return decide(Verdict.UNRELATED);
    // A crashing pod is ready now and then. If it stays ready, only this machine keeps its rollback.
    return isQuiet(true) ? undefined : failure;
  }
  const seenMs = symptoms?.faults.get(failure.fault)?.seenMs ?? -Infinity;
  if (seenMs - restoredMs >= RECOVERY_MS) return decide(Verdict.UNRELATED);
  return nowMs - restoredMs < UNDECIDED_MS ? failure : undefined;
}

/** Whether another machine with the change has the fault, or has failed its check since before the rollback. */
function failsElsewhere(
  { machine, changes, fault }: LateFailure,
  restoredMs: number,
  { sample, symptoms }: WatchFacts,
): boolean {
  return sample.filter((entry) =>
    machineOf(entry) !== machine && sharesVersion(entry.changes, changes)
  )
    .flatMap((entry) => symptoms.get(machineOf(entry)) ?? []).flatMap(listDegradations)
    .some(({ finding, sinceMs }) =>
      keyOfFault(finding) === fault ||
      fault.startsWith(`${finding.check}/`) && sinceMs <= restoredMs
    );
}

/** The failure of a changed machine: a certain one first, then a worker's, then the latest machine's. */
function findFailure(facts: WatchFacts): LateFailure | undefined {
  const { sample, members, symptoms, policy, nowMs } = facts;
  const found = sample.filter(isChanged).toReversed().flatMap((entry) => {
    const own = symptoms.get(machineOf(entry));
    return (own ? listDegradations(own) : []).flatMap((degradation) => {
      const verdict = judgeDegradation(entry, degradation, facts);
      return verdict === undefined ? [] : { entry, verdict, ...degradation };
    });
  });
  const first = found.find(({ verdict }) => verdict === Verdict.CONFIRMED) ??
    found.find(({ entry }) => !members.get(machineOf(entry))?.isControlPlane) ?? found[0];
  if (first === undefined) return undefined;
  const { entry, verdict, finding, isIntermittent } = first;
  const now = timestampFromMs(nowMs);
  return create(LateFailureSchema, {
    verdict,
    machine: machineOf(entry),
    changes: entry.changes,
    fault: keyOfFault(finding),
    failure: {
      evidence: Evidence.OUTCOME,
      summary: finding.message,
      isIntermittent,
      detected: now,
      patches: facts.suspectsOf(entry),
    },
    decided: now,
    attempt: policy?.patchAttempt ?? 0,
    networkTrial: policy?.networkTrial ?? "",
  });
}

/** Absent if the change is not to blame. */
function judgeDegradation(
  entry: WatchedMachine,
  { finding, sinceMs }: Degradation,
  facts: WatchFacts,
): Verdict | undefined {
  const { sample, failure, nowMs } = facts;
  const isWorkload = isOfWorkload(keyOfFault(finding));
  const isCleared = failure !== undefined && sharesVersion(failure.changes, entry.changes);
  const hasCheck = (key: string): boolean => key.startsWith(`${finding.check}/`);
  if (isCleared && hasCheck(failure.fault)) return undefined;
  // One rollback on suspicion for each change, so that no machine goes back and forth.
  const unclear = isCleared || isWorkload && nowMs - sinceMs < WORKLOAD_DOWN_MS
    ? undefined
    : Verdict.SUSPECTED;
  if (CLUSTER_WIDE.includes(finding.check)) {
    const latest = sample.findLast(isChanged)?.changes ?? [];
    return sharesVersion(latest, entry.changes) ? unclear : undefined;
  }
  const observed = sample.flatMap((other) => {
    const symptoms = facts.symptoms.get(machineOf(other));
    const { tolerated = [], baseline } = other.slot ?? {};
    const old = [...tolerated.map((check) => `${check}/`), ...baseline?.faults ?? []];
    return symptoms?.isObserved ? { other, faults: listFaults(symptoms), old } : [];
  });
  const { changed = [], unchanged = [] } = Object.groupBy(
    observed,
    ({ other }) => sharesVersion(other.changes, entry.changes) ? "changed" : "unchanged",
  );
  if (unchanged.some(({ faults }) => faults.includes(keyOfFault(finding)))) return undefined;
  // A baseline from after the start of the fault may contain it.
  const comparable = unchanged.filter(({ other }) =>
    isComparable(machineOf(other), entry, facts) && instantMs(other.slot?.since) <= sinceMs
  );
  const areHealthy = comparable.length > 0 &&
    comparable.every(({ faults, old }) => ![...faults, ...old].some(hasCheck));
  const degraded = changed.filter(({ faults }) => faults.some(hasCheck));
  const runsWorkload = ({ other: { slot } }: { other: WatchedMachine }): boolean =>
    [...slot?.baseline?.applications ?? [], ...slot?.baseline?.daemonSets ?? []]
      .includes(finding.item ?? "");
  const isComparison = !isWorkload || degraded.length > 1 && comparable.some(runsWorkload);
  return areHealthy && isComparison && 2 * degraded.length > changed.length
    ? Verdict.CONFIRMED
    : unclear;
}
