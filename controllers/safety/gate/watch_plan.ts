// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a patch has degraded machines that had passed the health gate.
 *
 * The patch is the cause if most changed machines degrade, and comparable unchanged ones do not. It
 * is not if an unchanged machine has the same fault. In every other case one machine is rolled back,
 * and the result decides. The rollbacks follow from the verdict (`rollback/late_rollback.ts`).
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
import type { Check } from "../evidence/checks.ts";
import { keyOfFault } from "../evidence/lasting_faults.ts";
import { FLAPPING_MS } from "../evidence/flapping.ts";
import { isChanged, isComparable, machineOf, type Member } from "./watch_sample.ts";
import {
  type Degradation,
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
  const quietMs = failure.failure?.isIntermittent ? FLAPPING_MS : HEALED_MS;
  const isHealed = nowMs - Math.max(symptoms?.healedMs ?? nowMs, restoredMs ?? 0) >= quietMs;
  const decide = (verdict: Verdict) => ({ ...failure, verdict, decided: timestampFromMs(nowMs) });
  if (restoredMs === undefined) {
    // The machine has recovered with the change. A rollback that has not begun is not needed.
    return isHealed && !facts.lateRollbacks.get(failure.machine)?.restored ? undefined : failure;
  }
  if (isHealed) {
    const isShown = !symptoms?.hasLeft || failsElsewhere(failure, facts);
    return decide(isShown ? Verdict.CONFIRMED : Verdict.UNRELATED);
  }
  const seenMs = symptoms?.faults.get(failure.fault)?.seenMs ?? -Infinity;
  if (seenMs - restoredMs >= RECOVERY_MS) return decide(Verdict.UNRELATED);
  return nowMs - restoredMs < UNDECIDED_MS ? failure : undefined;
}

/** Whether another machine with the change fails the same check. */
function failsElsewhere(
  { changes, fault }: LateFailure,
  { sample, symptoms }: WatchFacts,
): boolean {
  return sample.filter((entry) => sharesVersion(entry.changes, changes)).some((entry) => {
    const own = symptoms.get(machineOf(entry));
    return own &&
      listDegradations(own).some(({ finding }) => fault.startsWith(`${finding.check}/`));
  });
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
  const { sample, failure } = facts;
  const isCleared = failure !== undefined && sharesVersion(failure.changes, entry.changes);
  const hasCheck = (key: string): boolean => key.startsWith(`${finding.check}/`);
  if (isCleared && hasCheck(failure.fault)) return undefined;
  // One rollback on suspicion for each change, so that no machine goes back and forth.
  const unclear = isCleared ? undefined : Verdict.SUSPECTED;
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
  return areHealthy && 2 * degraded.length > changed.length ? Verdict.CONFIRMED : unclear;
}
