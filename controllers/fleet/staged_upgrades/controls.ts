// SPDX-License-Identifier: AGPL-3.0-or-later

/** The effects of pause, resume, abort, skip, approve and the end of a soak time. Each changes the spec that it is given. @module */

import { withoutJumpMs } from "../../../lib/base/clock.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeCommandSpec,
  StagedUpgradeCommandSpec_Verb as Verb,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeStep_Kind as Kind,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { isSkippable } from "../../../resources/staged_upgrades/awaited.ts";
import {
  findSoakingWave,
  hasEnded,
  isUnchanged,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { setReason, setState } from "./cluster_progress.ts";
import {
  detailsOf,
  ENDLESS_PAUSE,
  endMsOf,
  extendPause,
} from "../../../resources/maintenance/pause.ts";

type Command = Pick<StagedUpgradeCommandSpec, "verb" | "actor" | "cluster" | "pause">;

/** Carries out a command. One that no longer applies has no effect. */
export function control(spec: StagedUpgradeSpec, command: Command, nowMs: number): void {
  if (hasEnded(spec)) return;
  if (command.verb === Verb.RESUME) resume(spec, command, nowMs);
  else if (command.verb === Verb.ABORT) abort(spec, command, nowMs);
  else if (command.verb === Verb.SKIP) skip(spec, command, nowMs);
  else if (command.verb === Verb.APPROVE) approve(spec, command, nowMs);
  else if (command.verb === Verb.END_SOAK) endSoak(spec, nowMs);
  else pause(spec, command, nowMs);
}

function pause(spec: StagedUpgradeSpec, command: Command, nowMs: number): void {
  if (spec.phase === Phase.FAILED) return;
  const existing = spec.phase === Phase.PAUSED ? spec.pause ?? ENDLESS_PAUSE : undefined;
  const wanted = { ...command.pause ?? ENDLESS_PAUSE, author: command.actor };
  spec.phase = Phase.PAUSED;
  spec.pause = extendPause(existing, wanted, nowMs);
  setReason(spec, StagedUpgradeReason.StagedUpgradePaused(...detailsOf(spec.pause)));
}

/** Resumes a staged upgrade whose pause has reached its end. */
export function endExpiredPause(spec: StagedUpgradeSpec, nowMs: number, clockJumpMs: number): void {
  const endMs = endMsOf(spec.pause ?? ENDLESS_PAUSE);
  if (spec.phase !== Phase.PAUSED || withoutJumpMs(nowMs, clockJumpMs) < endMs) return;
  resume(spec, { verb: Verb.RESUME, actor: "the end of its pause", cluster: "" }, nowMs);
}

/** Approves only the wave that waits for it, so a repeated command approves no later one. */
function approve(spec: StagedUpgradeSpec, { actor }: Command, nowMs: number): void {
  const wave = spec.waves.find(({ finishedMs }) => finishedMs === 0);
  if (!wave || !spec.needsApproval) return;
  [wave.approvedBy, wave.approvedMs] = [actor, nowMs];
}

function endSoak(spec: StagedUpgradeSpec, nowMs: number): void {
  const wave = findSoakingWave(spec, nowMs);
  if (wave !== undefined) wave.soakEndedMs = nowMs;
}

/** Makes a finished wave run again. The waves after it wait for the soak time again. */
function reopen({ waves }: StagedUpgradeSpec, reopened: number): void {
  for (const [index, wave] of waves.entries()) {
    if (index === reopened) wave.finishedMs = 0;
    else if (index > reopened && wave.finishedMs === 0) wave.startedMs = wave.soakEndedMs = 0;
  }
}

function isChanged({ steps, step, stepStartedMs }: StagedCluster): boolean {
  return steps.slice(0, step + Number(stepStartedMs > 0)).some(({ kind }) =>
    kind === Kind.VERSIONS || kind === Kind.CHANGE
  );
}

/** After a failure, failed clusters return to their waves. */
function resume(spec: StagedUpgradeSpec, { actor }: Command, nowMs: number): void {
  for (const cluster of spec.phase === Phase.FAILED ? clustersIn(spec, State.FAILED) : []) {
    setState(cluster, State.PENDING, nowMs);
    reopen(spec, cluster.wave);
  }
  if (spec.phase === Phase.RUNNING) return;
  // A backup from before the interruption may be days old.
  for (const cluster of clustersIn(spec, State.UPGRADING)) {
    if (!isChanged(cluster)) setState(cluster, State.PENDING, nowMs);
  }
  spec.phase = Phase.RUNNING;
  delete spec.pause;
  setReason(spec, StagedUpgradeReason.StagedUpgradeInProgress(`resumed by ${actor}`));
}

function abort(spec: StagedUpgradeSpec, { actor }: Command, nowMs: number): void {
  const reason = StagedUpgradeReason.StagedUpgradeAborted(actor);
  for (
    const cluster of [...clustersIn(spec, State.PENDING), ...clustersIn(spec, State.UPGRADING)]
  ) {
    setState(cluster, State.SKIPPED, nowMs, reason);
  }
  spec.phase = Phase.ABORTED;
  delete spec.pause;
  spec.finishedMs = nowMs;
  setReason(spec, reason);
}

/** Whether a cluster has tested the versions or the change, or is about to. */
function isEvidence(cluster: StagedCluster): boolean {
  const { state, wave } = cluster;
  if (state === State.UPGRADED) return !isUnchanged(cluster);
  return state === State.UPGRADING || wave === 0 && state !== State.SKIPPED;
}

/** Without another canary, the next wave would be the first to try the change, all at once. */
export function replaceCanary(spec: StagedUpgradeSpec): void {
  if (spec.clusters.some(isEvidence)) return;
  const pending = clustersIn(spec, State.PENDING);
  const [first] = pending;
  const next = pending.find(({ wave, isBlocked }) => wave === first?.wave && !isBlocked) ?? first;
  if (next === undefined) return;
  next.wave = 0;
  // The canaries that have changed no machine keep their place.
  const others = spec.clusters.filter((cluster) => cluster !== next);
  spec.clusters = others.toSpliced(
    others.findLastIndex((each) => each.wave === 0 && isUnchanged(each)) + 1,
    0,
    next,
  );
  reopen(spec, 0);
}

/** Leaves a cluster out. A version change that has started on it continues. */
function skip(spec: StagedUpgradeSpec, command: Command, nowMs: number): void {
  const cluster = spec.clusters.find(({ name }) => name === command.cluster);
  if (cluster === undefined || !isSkippable(cluster)) return;
  const reason = StagedUpgradeReason.ClusterSkipped(`skipped by ${command.actor}`);
  setState(cluster, State.SKIPPED, nowMs, reason);
  if (cluster.wave === 0) replaceCanary(spec);
}
