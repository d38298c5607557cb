// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides what a staged upgrade does next: which wave and which clusters start, and when it stops.
 * Pure.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import {
  checkRoundOf,
  isUnchanged,
  soakEndMs,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn, describeCounts } from "../../../resources/staged_upgrades/summary.ts";
import {
  type Facts,
  followCluster,
  leaveOut,
  leaveToManager,
  recheck,
  report,
  reportBlocker,
  setReason,
  setState,
  watchUpgraded,
} from "./cluster_progress.ts";
import { followChange } from "./change_progress.ts";
import { replaceCanary } from "./controls.ts";
import { findBlocker, replan } from "./plan.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Observation } from "./observation.ts";

const { StagedUpgradeInProgress, StagedUpgradeWaitsForCluster } = StagedUpgradeReason;
const { ClusterNeedsDecision, StagedUpgradeNeedsApproval } = StagedUpgradeReason;

/** Advances a status that has not ended. Returns the clusters whose current step must start now. */
export function advanceUpgrade(spec: StagedUpgradeSpec, facts: Facts): StagedCluster[] {
  const ready = spec.clusters.filter((cluster) => follow(cluster, facts));
  const failed = clustersIn(spec, State.FAILED);
  if (exceedsBudget(failed, facts)) {
    spec.phase = Phase.FAILED;
    setReason(spec, StagedUpgradeReason.StagedUpgradeStopped(describe("stopped by", failed)));
  }
  if (spec.phase !== Phase.RUNNING) return [];
  const failing = spec.clusters.filter(({ failingSinceMs }) => failingSinceMs > 0);
  if (exceedsBudget([...failed, ...failing], facts)) {
    setReason(spec, StagedUpgradeWaitsForCluster(describe("waiting for", failing)));
    return [];
  }
  if (!facts.isObserved) {
    setReason(spec, StagedUpgradeInProgress("waiting for the machines after a server restart"));
    return [];
  }
  setReason(spec, advanceWaves(spec, failing, facts));
  if (spec.phase !== Phase.RUNNING) spec.message = describeCounts(spec);
  return ready;
}

/** Returns whether the current step of the cluster is ready to start. */
function follow(cluster: StagedCluster, facts: Facts): boolean {
  const { state, name } = cluster;
  if (state === State.SKIPPED || state === State.FAILED) return false;
  const seen = facts.observe(name);
  cluster.ignoredChecks = cluster.ignoredChecks.filter((key) =>
    !seen?.checkKeys("passing").includes(key)
  );
  if (seen === undefined) {
    leaveOut(cluster, StagedUpgradeReason.ClusterSkipped("the cluster was deleted"), facts.nowMs);
  } else if (seen.change) return followChange(cluster, { ...seen, change: seen.change }, facts);
  else if (state === State.UPGRADING) return followCluster(cluster, seen, facts);
  else if (state === State.UPGRADED) watchUpgraded(cluster, seen, facts);
  else if (seen.manager !== undefined) {
    leaveToManager(cluster, seen.manager, facts.nowMs);
  } else if (cluster.isBlocked) reportBlocker(cluster, findBlocker(seen));
  return false;
}

function exceedsBudget(failed: readonly StagedCluster[], { settings }: Facts): boolean {
  return failed.length > settings.maxFailures || failed.some(({ wave }) => wave === 0);
}

function describe(verb: string, clusters: readonly StagedCluster[]): string {
  const names = listedNames(clusters.map(({ name }) => name));
  const [first] = clusters;
  return `${verb} ${names}: ${clusters.length > 1 ? `${first?.name}: ` : ""}${first?.message}`;
}

function findMissingApproval(spec: StagedUpgradeSpec, index: number): Reason | undefined {
  const pending = clustersIn(spec, State.PENDING);
  if (spec.waves[index]?.approvedMs || !pending.some(({ wave }) => wave === index)) return;
  const done = clustersIn(spec, State.UPGRADED).filter((cluster) => !isUnchanged(cluster));
  const isFirst = !spec.waves.some(({ approvedMs }) => approvedMs > 0);
  if (isFirst && done.length > 0 && done.every(({ isUntested }) => isUntested)) {
    const names = listedNames(done.map(({ name }) => name));
    return StagedUpgradeNeedsApproval(index + 1, `no probe pod could test the change in ${names}`);
  }
  const { approval } = spec.settings ?? {};
  const isNeeded = approval === "each-wave" || approval === "after-canary" && isFirst;
  return isNeeded ? StagedUpgradeNeedsApproval(index + 1, "") : undefined;
}

/** Holds a wave for the soak time, its approval, and then the health checks of the upgraded clusters. */
function soak(spec: StagedUpgradeSpec, index: number, facts: Facts): Reason | undefined {
  const { nowMs, settings: { soakSeconds } } = facts;
  const endMs = soakEndMs(spec, index, soakSeconds);
  if (nowMs < endMs) return StagedUpgradeReason.StagedUpgradeSoaking(index + 1, printTime(endMs));
  const approval = findMissingApproval(spec, index);
  spec.needsApproval = approval !== undefined;
  if (approval !== undefined) return approval;
  const sinceMs = Math.max(soakSeconds > 0 ? endMs : 0, spec.waves[index]?.approvedMs ?? 0);
  const unchecked = clustersIn(spec, State.UPGRADED)
    .filter((cluster) => sinceMs > 0 && !recheck(cluster, sinceMs, facts));
  if (unchecked.length === 0) return undefined;
  const names = listedNames(unchecked.map(({ name }) => name));
  return StagedUpgradeInProgress(`wave ${index + 1} starts after the health checks of ${names}`);
}

function advanceWaves(
  spec: StagedUpgradeSpec,
  failing: readonly StagedCluster[],
  facts: Facts,
): Reason | undefined {
  const { nowMs } = facts;
  if (facts.settings.change && !spec.waves[0]?.finishedMs) replaceCanary(spec);
  const index = spec.waves.findIndex(({ finishedMs }) => finishedMs === 0);
  const wave = spec.waves[index];
  if (!wave?.startedMs && failing.length > 0) {
    return StagedUpgradeWaitsForCluster(describe("waiting for", failing));
  }
  if (wave === undefined) {
    spec.phase = Phase.COMPLETED;
    spec.finishedMs = nowMs;
    return undefined;
  }
  const soaking = wave.startedMs === 0 && index > 0 ? soak(spec, index, facts) : undefined;
  if (soaking !== undefined) return soaking;
  wave.startedMs ||= nowMs;
  const inWave = (state: State) => clustersIn(spec, state).filter(({ wave }) => wave === index);
  const title = `wave ${index + 1} of ${spec.waves.length}`;
  // Checked before clusters start: a failure at the start must first count against the budget.
  if (inWave(State.PENDING).length + inWave(State.UPGRADING).length === 0) wave.finishedMs = nowMs;
  startClusters(spec, inWave(State.PENDING), facts);
  const upgrading = clustersIn(spec, State.UPGRADING);
  const moving = upgrading.filter(({ isBlocked }) => !isBlocked);
  if (moving.length > 0) {
    const verb = facts.settings.change ? "changing" : "upgrading";
    return StagedUpgradeInProgress(
      `${title}: ${verb} ${listedNames(moving.map(({ name }) => name))}`,
    );
  }
  const blocked = [...upgrading, ...inWave(State.PENDING)].filter(({ isBlocked }) => isBlocked);
  if (blocked.length === 0) return StagedUpgradeInProgress(title);
  const undecided = blocked.filter(({ code }) => code === ClusterNeedsDecision.code);
  if (undecided.length > 0) {
    return ClusterNeedsDecision(describe(`${title}: waiting for`, undecided));
  }
  spec.needsUser = blocked.some(({ name }) => facts.observe(name)?.isHeldByUser());
  return StagedUpgradeWaitsForCluster(describe(`${title}: waiting for`, blocked));
}

/** A failed cluster also counts while its upgrade continues, after a retry or a rollback. */
function countBusy({ clusters }: StagedUpgradeSpec, { observe }: Facts): number {
  return clusters.filter(({ name, state, startedMs }) =>
    state === State.UPGRADING ||
    (state === State.FAILED || state === State.PENDING) && startedMs > 0 &&
      observe(name)?.upgrade().kind === "running"
  ).length;
}

function startClusters(
  spec: StagedUpgradeSpec,
  pending: readonly StagedCluster[],
  facts: Facts,
): void {
  const { nowMs } = facts;
  let room = facts.settings.concurrency - countBusy(spec, facts);
  for (const cluster of pending) {
    const isRepair = facts.settings.change?.repairs.includes(cluster.name);
    const seen = room > 0 || isRepair ? facts.observe(cluster.name) : undefined;
    const blocker = seen && findBlocker(seen);
    const isFirstTurn = cluster.startedMs === 0;
    if (seen === undefined || blocker !== undefined) {
      if (blocker !== undefined) reportBlocker(cluster, blocker);
      // The results of its checks would be outdated at its next chance.
      cluster.baselineMs = 0;
      continue;
    }
    if (isFirstTurn && !isRepair && awaitBaseline(cluster, seen, nowMs)) {
      room--;
      continue;
    }
    const noPath = replan(cluster, seen, facts.findPath);
    if (noPath !== undefined) return setState(cluster, State.FAILED, nowMs, noPath);
    setState(cluster, State.UPGRADING, nowMs, StagedUpgradeInProgress("starting"));
    // After a resume, a check may fail because of the change.
    if (isFirstTurn) cluster.ignoredChecks = seen.checkKeys("notPassing");
    cluster.startedMs = nowMs;
    room--;
  }
}

/** Requests a run of the health checks before the change. Returns whether one still runs. */
function awaitBaseline(cluster: StagedCluster, seen: Observation, nowMs: number): boolean {
  cluster.baselineMs ||= nowMs;
  const isWaiting = seen.awaitsChecks(checkRoundOf(cluster), cluster.baselineMs);
  if (isWaiting) {
    report(cluster, StagedUpgradeInProgress("running the health checks before the change"));
  } else cluster.baselineMs = 0;
  return isWaiting;
}
