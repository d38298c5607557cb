// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides what follows from a failure after the health gate of a patch.
 *
 * A machine whose own components fail gets its patches back (`rollback/late_rollback.ts`), unless
 * the cause is likely to be elsewhere. Workloads and health checks also fail for reasons of their
 * own, so their failure is only reported, with the patch as a suspect.
 *
 * @module
 */

import {
  type LateFailure,
  LateFailure_Verdict as Verdict,
  LateFailureSchema,
  type SuspectPatch,
  type WatchedMachine,
} from "../../../proto/gen/batuta/incident_pb.ts";
import {
  type MachineObservationSpec,
  MachineObservationSpec_Phase as Phase,
} from "../../../proto/gen/batuta/observation_pb.ts";
import { isDisturbed, type Member } from "./watch_sample.ts";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { UpgradeReport } from "./upgrade_suspects.ts";
import { isOwnFault } from "./own_faults.ts";
import { type Plan, type Write } from "../../../lib/cosi/plan.ts";
import { instantMs, refOf } from "../../../lib/cosi/resource.ts";
import { type ClusterMaintenanceSpec } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  hasVersion,
  isRetried,
  lastPatchChange,
  patchOfVersion,
  sharesVersion,
  versionsOfChange,
} from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";

/** The inputs of the plan. */
export interface WatchFacts {
  readonly sample: readonly WatchedMachine[];
  readonly stored: readonly LateFailure[];
  readonly members: ReadonlyMap<string, Member>;
  readonly policy: ClusterMaintenanceSpec | undefined;
  /** Finds a machine's changes in the history. Expensive. */
  readonly suspectsOf: (machine: string, entry: WatchedMachine) => SuspectPatch[];
  /** Absent while no application or health check has failed after a change. */
  readonly afterUpgrade?: Partial<UpgradeReport> | undefined;
  readonly nowMs: number;
}

/** The interval at which the sample is updated, in ms. A failure triggers a reconcile by itself. */
const SAMPLE_POLL_MS = 10_000;

/** The most failures of each verdict that are stored. The others follow when these have ended. */
const MAX_FAILURES = 32;

/** Plans the RolloutWatch of a cluster. */
export function planWatch(facts: WatchFacts): Plan<typeof RolloutWatch> {
  const { sample, policy, afterUpgrade } = facts;
  const failures = listFailures(facts);
  if (failures.length === 0 && sample.length === 0 && afterUpgrade === undefined) {
    return { kind: "destroy", reason: "no patch has been rolled out lately" };
  }
  const open = failures.filter((each) => !isRetried(each, policy));
  const suspected = open.find(({ verdict }) => verdict === Verdict.SUSPECTED);
  const failure = open.find(({ verdict }) => verdict === Verdict.CONFIRMED) ?? suspected;
  return {
    kind: "write",
    spec: { machines: [...sample], failure, failures },
    ...suspected ? reportOf(suspected) : afterUpgrade,
    retryAfterMs: SAMPLE_POLL_MS,
  };
}

function reportOf(
  { machine, changes, failure }: LateFailure,
): Pick<Write<typeof RolloutWatch>, "waiting" | "blockers"> {
  const patches = changes.map(patchOfVersion);
  const reason = RolloutReason.PatchSuspected(machine, patches, failure?.summary ?? "");
  return {
    waiting: { ...reason, sinceMs: instantMs(failure?.detected) },
    blockers: patches.map((patch) => refOf(ConfigPatch, patch)),
  };
}

function listFailures(facts: WatchFacts): LateFailure[] {
  const failures: LateFailure[] = [];
  const hasRoom = (verdict: Verdict): boolean =>
    failures.filter((each) => each.verdict === verdict).length < MAX_FAILURES;
  for (const [machine, member] of facts.members) {
    const { observation, applied, isInGate, isRolledBack } = member;
    const runsChange = observation?.change === applied.configSha256 && !isInGate && !isRolledBack;
    if (!runsChange || observation.failure === undefined || observation.fault === "") continue;
    const { fault, failure } = observation;
    const stored = facts.stored.find((each) =>
      each.machine === machine && each.fault === fault &&
      instantMs(each.failure?.detected) === instantMs(failure.detected)
    );
    if (stored !== undefined) {
      failures.push(stored);
      continue;
    }
    const changes = versionsOfChange(lastPatchChange(applied));
    const entry = facts.sample.findLast((each) => sharesVersion(each.changes, changes));
    // A reboot, a drain or drift since the gate explains the fault as well as the patch does.
    const isInterrupted = observation.boot !== observation.gatedBoot || member.isDisrupted ||
      member.hasDrift;
    if (entry === undefined || isInterrupted) continue;
    const verdict = judge(observation, entry, facts);
    if (verdict === undefined || !hasRoom(verdict)) continue;
    failures.push(create(LateFailureSchema, {
      verdict,
      machine,
      changes,
      fault,
      failure: { ...failure, patches: facts.suspectsOf(machine, { ...entry, changes }) },
      decided: timestampFromMs(facts.nowMs),
      attempt: facts.policy?.patchAttempt ?? 0,
      networkTrial: facts.policy?.networkTrial ?? "",
    }));
  }
  return failures;
}

/** Absent for a workload that another machine may have disturbed. */
function judge(
  { phase, fault, failure }: MachineObservationSpec,
  entry: WatchedMachine,
  { members }: WatchFacts,
): Verdict | undefined {
  if (failure?.isOfCluster) return Verdict.SUSPECTED;
  if (phase !== Phase.DEGRADED || !isOwnFault(fault)) {
    return isDisturbed(entry, members) ? undefined : Verdict.SUSPECTED;
  }
  const all = [...members.values()];
  // A failed CNI makes every Node unready.
  if (fault === "node/" && all.every(({ isReady }) => !isReady)) return Verdict.SUSPECTED;
  const unchanged = all.filter(({ applied, isInGate, isDisrupted, isRolledBack }) =>
    !hasVersion(applied.passed, entry.changes) && !isInGate && !isDisrupted && !isRolledBack
  );
  const item = fault.slice(fault.indexOf("/") + 1);
  const failsToo = ({ unreadySinceMs = -Infinity, problems = [] }: Member): boolean =>
    unreadySinceMs >= instantMs(entry.slot?.since) || (item !== "" && problems.includes(item));
  return unchanged.some(failsToo) ? Verdict.SUSPECTED : Verdict.CONFIRMED;
}
