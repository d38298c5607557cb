// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Moves one cluster through a staged change, as `cluster_progress.ts` does for versions. The
 * functions change the entry that they are given, and do no I/O.
 *
 * @module
 */

import {
  type StagedCluster,
  StagedCluster_State as State,
  StagedUpgradeStep_Kind as Kind,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import {
  checksOf,
  type Facts,
  failAfter,
  GRACE_MS,
  report,
  reportBlocker,
  setState,
  watchHealth,
} from "./cluster_progress.ts";
import type { ChangeObservation, Observation } from "./observation.ts";
import { findBlocker } from "./plan.ts";

const { ClusterNeedsDecision, ClusterSkipped, ClusterUnhealthyAfterUpgrade } = StagedUpgradeReason;
const { StagedChangeFailed, StagedUpgradeInProgress, StagedUpgradeWaitsForCluster } =
  StagedUpgradeReason;

/** A write that a risk or a git source holds is planned again at this interval, in ms. */
const RETRY_MS = 10_000;

type Seen = Observation & { readonly change: ChangeObservation };

/** Follows a cluster that is neither skipped nor failed. Returns whether its step must start now. */
export function followChange(cluster: StagedCluster, seen: Seen, facts: Facts): boolean {
  const { nowMs } = facts;
  const content = seen.change.content();
  // The server may have been killed between the write and its record, and a git source makes none.
  if (cluster.state === State.UPGRADING && content === "written") {
    cluster.writtenMs ||= cluster.startedMs;
    if (cluster.step === 0) cluster.stepStartedMs ||= nowMs;
  }
  const isStarted = cluster.state !== State.PENDING && cluster.step + cluster.stepStartedMs > 0;
  const failure = findFailure(cluster, seen.change, isStarted);
  if (failure !== undefined) setState(cluster, State.FAILED, nowMs, StagedChangeFailed(failure));
  else if (content === "withdrawn" && !isStarted) {
    const reason = ClusterSkipped("its git source no longer has this change");
    setState(cluster, State.SKIPPED, nowMs, reason);
  } else if (cluster.state === State.UPGRADED) watchHealth(cluster, seen, facts);
  else if (cluster.state === State.PENDING) {
    if (cluster.isBlocked) reportBlocker(cluster, findBlocker(seen));
  } else if (!isStarted) return isWriteDue(cluster, seen, nowMs);
  else if (cluster.step === 0) followRollout(cluster, seen, facts);
  else return followChecks(cluster, seen, facts);
  return false;
}

/** A cluster that returns to its wave after a resume fails again at once if nothing was fixed. */
function findFailure(
  { state, writtenMs }: StagedCluster,
  change: ChangeObservation,
  isStarted: boolean,
): string | undefined {
  const content = change.content();
  const failure = writtenMs > 0 && (isStarted || content === "written")
    ? change.failure(writtenMs)
    : undefined;
  const isLost = content === "edited"
    ? state !== State.PENDING
    : content === "unwritten" && isStarted;
  return failure ?? (isLost ? "someone else has edited or reverted the change" : undefined);
}

function isWriteDue(cluster: StagedCluster, seen: Seen, nowMs: number): boolean {
  const blocker = findBlocker(seen);
  // The cluster is unchanged, so another one can have its place.
  if (blocker !== undefined) setState(cluster, State.PENDING, nowMs, blocker);
  return blocker === undefined && Math.abs(nowMs - cluster.attemptedMs) >= RETRY_MS;
}

function followRollout(cluster: StagedCluster, seen: Seen, facts: Facts): void {
  const { change } = seen;
  const { total, pending, changed, error, risk } = change.rollout(cluster.writtenMs);
  cluster.changedMachines = Math.max(cluster.changedMachines, changed);
  cluster.isUntested ||= change.isUntested();
  const earlier = change.failure(0);
  if (error !== undefined) failAfter(GRACE_MS.error, cluster, StagedChangeFailed(error), facts);
  else if (!change.isGenerated) {
    report(cluster, StagedUpgradeInProgress("generating the machines' configurations"));
  } else if (risk !== undefined) reportBlocker(cluster, ClusterNeedsDecision(risk));
  else if (earlier !== undefined && facts.nowMs - cluster.stepStartedMs >= GRACE_MS.notReady) {
    reportBlocker(cluster, ClusterNeedsDecision(`an earlier failure remains: ${earlier}`));
  } else if (pending > 0 || earlier !== undefined) {
    const hold = seen.hold();
    const text = [
      `${total - pending} of ${total} machines are up to date`,
      hold ?? earlier ?? seen.notReady,
    ]
      .filter(Boolean).join("; ");
    if (hold) reportBlocker(cluster, StagedUpgradeWaitsForCluster(text));
    else report(cluster, StagedUpgradeInProgress(text));
  } else {
    // A second machine gets an untested change only after a user has accepted that.
    cluster.isUntested &&= cluster.changedMachines === 1 && change.hasUntestedProbes();
    cluster.step++;
    cluster.stepStartedMs = 0;
    report(cluster, StagedUpgradeInProgress("all machines are up to date"));
  }
}

function followChecks(cluster: StagedCluster, seen: Seen, facts: Facts): boolean {
  if (seen.notReady !== undefined) {
    failAfter(GRACE_MS.notReady, cluster, ClusterUnhealthyAfterUpgrade(seen.notReady), facts);
  } else if (cluster.steps[cluster.step]?.kind !== Kind.HEALTH_CHECKS) {
    setState(cluster, State.UPGRADED, facts.nowMs);
  } else if (cluster.stepStartedMs === 0) {
    report(cluster, StagedUpgradeInProgress("next: health checks"));
    return true;
  } else {
    const { kind, text } = checksOf(cluster, seen);
    const message = ["health checks", text].filter(Boolean).join(": ");
    if (kind === "checkFailed") {
      failAfter(GRACE_MS.checkFailed, cluster, ClusterUnhealthyAfterUpgrade(message), facts);
    } else if (kind === "blocked") reportBlocker(cluster, StagedUpgradeWaitsForCluster(message));
    else report(cluster, StagedUpgradeInProgress(message));
    if (kind === "done") [cluster.step, cluster.stepStartedMs] = [cluster.step + 1, 0];
  }
  return false;
}
