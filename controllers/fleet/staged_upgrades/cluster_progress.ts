// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Moves one cluster of a staged upgrade through its steps. The functions change the entry that they
 * are given, and do no I/O.
 *
 * A call either changes the entry's step or reports that the step may start, never both. The entry
 * is therefore stored before the cluster is changed.
 *
 * @module
 */

import { listenedMs, type Moment } from "../../../lib/base/listening.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { oneLine } from "../../../lib/base/words.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedManifestSyncSpec_Sync as Sync,
  type StagedUpgradeSettings,
  StagedUpgradeStep_Kind as Kind,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { checkRoundOf } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { describeSteps, describeVersions } from "../../../resources/staged_upgrades/summary.ts";
import { isSameVersions } from "../../../resources/talos/upgrade_path.ts";
import type { Observation, Progress } from "./observation.ts";
import { findBlocker, type FindPath } from "./plan.ts";

/** The inputs of one reconciliation of a staged upgrade. */
export interface Facts extends Moment {
  readonly settings: StagedUpgradeSettings;
  /** Whether the clusters' statuses were observed since the server's start. */
  readonly isObserved: boolean;
  readonly observe: (cluster: string) => Observation | undefined;
  readonly manifests: readonly Sync[];
  readonly findPath: FindPath;
}

/** How long a problem must last before the cluster counts as failed, in ms. */
export const GRACE_MS = {
  /**
   * A cluster fails a staged upgrade if a step reports an error for this long. Image pulls and
   * pre-checks are retried every 30 seconds.
   *
   * @limit Rollouts
   */
  error: 60_000,
  /** The same if the cluster is not ready. That is longer than a reboot. @limit Rollouts */
  notReady: 5 * 60_000,
  /** The same if a health check fails. It may wait for storage to rebalance. @limit Rollouts */
  checkFailed: 30 * 60_000,
  /** A DaemonSet is updated on one node at a time. */
  rollout: 30 * 60_000,
};
const MAX_MESSAGE_LENGTH = 400;
const MAX_PENDING_MANIFESTS = 10;

const { ClusterUnhealthyAfterUpgrade, ClusterUpgradeFailed } = StagedUpgradeReason;
const { StagedUpgradeInProgress, StagedUpgradeWaitsForCluster } = StagedUpgradeReason;

/** Stores a reason, or removes it. */
export function setReason(target: { code: string; message: string }, reason?: Reason): void {
  target.code = reason?.code ?? "";
  target.message = oneLine(reason?.message ?? "").slice(0, MAX_MESSAGE_LENGTH).toWellFormed();
}

/** Gives a cluster a state in which it has no current step. */
export function setState(
  cluster: StagedCluster,
  state: State,
  nowMs: number,
  reason?: Reason,
): void {
  cluster.state = state;
  cluster.stepStartedMs = cluster.failingSinceMs = 0;
  cluster.finishedMs = state === State.PENDING || state === State.UPGRADING ? 0 : nowMs;
  cluster.isBlocked = state === State.PENDING && reason !== undefined;
  setReason(cluster, reason);
}

/** Drops a cluster that may not be changed. Without the canary, no other wave may start. */
export function leaveOut(cluster: StagedCluster, reason: Reason, nowMs: number): void {
  if (cluster.wave > 0) setState(cluster, State.SKIPPED, nowMs, reason);
  else setState(cluster, State.FAILED, nowMs, ClusterUpgradeFailed(reason.message));
}

/** Drops a cluster whose versions are managed by a git source or another tool. */
export function leaveToManager(cluster: StagedCluster, manager: string, nowMs: number): void {
  leaveOut(cluster, StagedUpgradeReason.ClusterManagedElsewhere(manager), nowMs);
  cluster.isManagedElsewhere = cluster.state === State.SKIPPED;
}

/** Stores the reason of a cluster that is neither failing nor blocked. */
export function report(cluster: StagedCluster, reason?: Reason): void {
  cluster.failingSinceMs = 0;
  cluster.isBlocked = false;
  setReason(cluster, reason);
}

/** Stores what blocks a cluster that is not failing, or that nothing does. */
export function reportBlocker(cluster: StagedCluster, blocker: Reason | undefined): void {
  report(cluster, blocker);
  cluster.isBlocked = blocker !== undefined;
}

/** Fails a cluster once a problem has lasted for a time. */
export function failAfter(
  graceMs: number,
  cluster: StagedCluster,
  reason: Reason,
  facts: Facts,
): void {
  const { nowMs, isObserved } = facts;
  if (cluster.failingSinceMs === 0 || !isObserved) cluster.failingSinceMs = nowMs;
  if (listenedMs(facts, cluster.failingSinceMs) >= graceMs) {
    setState(cluster, State.FAILED, nowMs, reason);
  } else {
    cluster.isBlocked = true;
    setReason(cluster, StagedUpgradeWaitsForCluster(reason.message));
  }
}

function failChanged(cluster: StagedCluster, seen: Observation, nowMs: number): void {
  const text = `someone else has set the cluster to ${describeVersions(seen.versions)}`;
  setState(cluster, State.FAILED, nowMs, ClusterUpgradeFailed(text));
}

function pendingManifestsOf({ pendingManifests }: StagedCluster): Reason | undefined {
  if (pendingManifests.length === 0) return undefined;
  return StagedUpgradeReason.ManifestsLeftToApply(pendingManifests.join(", "));
}

/** Fails an upgraded cluster that becomes unhealthy or is rolled back. */
export function watchUpgraded(cluster: StagedCluster, seen: Observation, facts: Facts): void {
  if (!isSameVersions(seen.versions, cluster.steps.at(-1) ?? cluster)) {
    const path = facts.findPath(seen.versions);
    if ("code" in path || path.length > 0) return failChanged(cluster, seen, facts.nowMs);
  }
  watchHealth(cluster, seen, facts);
}

/** Fails a finished cluster that stays unready, or keeps failing a health check. */
export function watchHealth(cluster: StagedCluster, seen: Observation, facts: Facts): void {
  const checks = checksOf(cluster, seen);
  if (seen.notReady !== undefined) {
    failAfter(GRACE_MS.notReady, cluster, ClusterUnhealthyAfterUpgrade(seen.notReady), facts);
  } else if (checks.kind === "checkFailed") {
    const reason = ClusterUnhealthyAfterUpgrade(`health checks: ${checks.text}`);
    failAfter(GRACE_MS.checkFailed, cluster, reason, facts);
  } else if (checks.kind === "blocked") {
    reportBlocker(cluster, StagedUpgradeWaitsForCluster(`health checks: ${checks.text}`));
  } else report(cluster, pendingManifestsOf(cluster));
}

/** The results of the health checks in the cluster's current round. */
export function checksOf(cluster: StagedCluster, seen: Observation): Progress {
  return seen.checks(checkRoundOf(cluster), cluster.stepStartedMs, cluster.ignoredChecks);
}

/** Runs the health checks of an upgraded cluster again after a time. Returns whether they passed. */
export function recheck(cluster: StagedCluster, sinceMs: number, facts: Facts): boolean {
  const seen = facts.observe(cluster.name);
  if (!seen?.needs().checks) return true;
  if (cluster.stepStartedMs < sinceMs) cluster.stepStartedMs = facts.nowMs;
  return checksOf(cluster, seen).kind === "done";
}

/** The sync that belongs to the current step of a cluster. */
export function syncOf({ name, stepStartedMs }: StagedCluster, syncs: readonly Sync[] = []) {
  return syncs.find((sync) => sync.cluster === name && sync.stepStartedMs === stepStartedMs);
}

function manifestProgress(sync: Sync | undefined, nowMs: number): Progress {
  if (sync?.isDone) return { kind: "done", pending: sync.pending };
  if (sync?.error) return { kind: "error", text: sync.error };
  if (!sync || nowMs - sync.appliedMs < GRACE_MS.rollout) return { kind: "running" };
  return { kind: "failed", text: `${sync.rollingOut} was not rolled out within 30 minutes` };
}

/** The progress of the current step; `undefined` if it must be started. */
function progressOf(
  cluster: StagedCluster,
  seen: Observation,
  facts: Facts,
): Progress | undefined {
  if (cluster.stepStartedMs === 0) return undefined;
  switch (cluster.steps[cluster.step]?.kind) {
    case Kind.BACKUP: {
      const backup = seen.backup(cluster.stepStartedMs);
      // A site that went offline before anything was changed has not failed.
      return backup?.kind === "failed" && seen.notReady !== undefined ? undefined : backup;
    }
    case Kind.MANIFESTS:
      return manifestProgress(syncOf(cluster, facts.manifests), facts.nowMs);
    case Kind.HEALTH_CHECKS:
      return checksOf(cluster, seen);
    default:
      return seen.upgrade();
  }
}

function followStep(
  cluster: StagedCluster,
  progress: Progress,
  { notReady, versions }: Observation,
  facts: Facts,
): void {
  const { kind, pending } = progress;
  // Machines reboot during a version change. After it, the cluster must be ready.
  const isChanging = cluster.steps[cluster.step]?.kind === Kind.VERSIONS && kind !== "done";
  const text = [describeSteps(cluster, facts.settings)[cluster.step], progress.text]
    .filter(Boolean).join(": ");
  if (kind === "failed") setState(cluster, State.FAILED, facts.nowMs, ClusterUpgradeFailed(text));
  else if (kind === "error") failAfter(GRACE_MS.error, cluster, ClusterUpgradeFailed(text), facts);
  else if (kind === "checkFailed") {
    failAfter(GRACE_MS.checkFailed, cluster, ClusterUnhealthyAfterUpgrade(text), facts);
  } else if (notReady !== undefined && !isChanging && !isSameVersions(versions, cluster)) {
    failAfter(GRACE_MS.notReady, cluster, ClusterUnhealthyAfterUpgrade(notReady), facts);
  } else if (kind === "blocked") reportBlocker(cluster, StagedUpgradeWaitsForCluster(text));
  else report(cluster, StagedUpgradeInProgress(text));
  if (kind !== "done") return;
  if (pending !== undefined) {
    const more = pending.length - MAX_PENDING_MANIFESTS;
    cluster.pendingManifests = pending.slice(0, MAX_PENDING_MANIFESTS)
      .concat(more > 0 ? `${more} more` : []);
  }
  cluster.step++;
  cluster.stepStartedMs = 0;
}

/** Follows the current step of an upgrading cluster. Returns whether that step is ready to start. */
export function followCluster(cluster: StagedCluster, seen: Observation, facts: Facts): boolean {
  const { nowMs } = facts;
  const step = cluster.steps[cluster.step];
  // The server may have been killed between the write of the versions and its record.
  if (step?.kind === Kind.VERSIONS && isSameVersions(seen.versions, step)) {
    cluster.stepStartedMs ||= nowMs;
  }
  const expected = cluster.steps[cluster.step - Number(cluster.stepStartedMs === 0)] ?? cluster;
  const progress = progressOf(cluster, seen, facts);
  if (!isSameVersions(seen.versions, expected)) failChanged(cluster, seen, nowMs);
  else if (progress !== undefined) followStep(cluster, progress, seen, facts);
  else if (step === undefined && seen.notReady === undefined) {
    setState(cluster, State.UPGRADED, nowMs, pendingManifestsOf(cluster));
  } else return isStepReady(cluster, seen, facts);
  return false;
}

function isStepReady(cluster: StagedCluster, seen: Observation, facts: Facts): boolean {
  const { notReady, manager } = seen;
  const { steps, step } = cluster;
  // The last health checks disrupt nothing, so they need not wait for the next maintenance window.
  const isLastCheck = step === steps.length - 1 && steps[step]?.kind === Kind.HEALTH_CHECKS;
  const blocker = isLastCheck ? notReady : findBlocker(seen)?.message;
  if (manager !== undefined) {
    leaveToManager(cluster, manager, facts.nowMs);
  } else if (blocker === undefined) {
    const name = describeSteps(cluster, facts.settings)[step];
    report(cluster, StagedUpgradeInProgress(`next: ${name}`));
    return true;
  } else if (isSameVersions(seen.versions, cluster)) {
    // The cluster is unchanged, so another one can have its place.
    setState(cluster, State.PENDING, facts.nowMs, StagedUpgradeWaitsForCluster(blocker));
  } else if (notReady !== undefined) {
    failAfter(GRACE_MS.notReady, cluster, ClusterUnhealthyAfterUpgrade(notReady), facts);
  } else reportBlocker(cluster, StagedUpgradeWaitsForCluster(blocker));
  return false;
}
