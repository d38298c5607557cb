// SPDX-License-Identifier: AGPL-3.0-or-later

/** The effects of pause, resume, abort and skip. Each changes the spec that it is given. @module */

import { CodedError } from "../../base/errors.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeStep_Kind as Kind,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../resources/reasons/staged_upgrade.ts";
import { clustersIn, stateWordOf } from "../../resources/staged_upgrades/summary.ts";
import { setReason, setState } from "./cluster_progress.ts";

/** Who controls a staged upgrade, and when. */
export interface Actor {
  readonly identity: string;
  readonly userId: string;
  readonly nowMs: number;
}

/** A change of a staged upgrade that has not ended. */
export type Control = (spec: StagedUpgradeSpec, actor: Actor) => void;

/** Pauses a running staged upgrade. A failed one starts nothing anyway. */
export function pause(spec: StagedUpgradeSpec, cause: string): void {
  if (spec.phase !== Phase.RUNNING) return;
  spec.phase = Phase.PAUSED;
  setReason(spec, StagedUpgradeReason.StagedUpgradePaused(cause));
}

/** Makes a finished wave run again. The waves after it wait for the soak time again. */
function reopen({ waves }: StagedUpgradeSpec, reopened: number): void {
  for (const [index, wave] of waves.entries()) {
    if (index === reopened) wave.finishedMs = 0;
    else if (index > reopened && wave.finishedMs === 0) wave.startedMs = 0;
  }
}

function hasNewVersions({ steps, step, stepStartedMs }: StagedCluster): boolean {
  return steps.slice(0, step + Number(stepStartedMs > 0)).some(({ kind }) =>
    kind === Kind.VERSIONS
  );
}

/** Continues with the actor's permissions. After a failure, failed clusters return to their waves. */
export const resume: Control = (spec, { identity, userId, nowMs }) => {
  for (const cluster of spec.phase === Phase.FAILED ? clustersIn(spec, State.FAILED) : []) {
    setState(cluster, State.PENDING, nowMs);
    reopen(spec, cluster.wave);
  }
  spec.account = identity;
  spec.userId = userId;
  if (spec.phase === Phase.RUNNING) return;
  // A backup from before the interruption may be days old.
  for (const cluster of clustersIn(spec, State.UPGRADING)) {
    if (!hasNewVersions(cluster)) setState(cluster, State.PENDING, nowMs);
  }
  spec.phase = Phase.RUNNING;
  setReason(spec, StagedUpgradeReason.StagedUpgradeInProgress(`resumed by ${identity}`));
};

/** Ends a staged upgrade. */
export const abort: Control = (spec, { identity, nowMs }) => {
  const reason = StagedUpgradeReason.StagedUpgradeAborted(identity);
  for (
    const cluster of [...clustersIn(spec, State.PENDING), ...clustersIn(spec, State.UPGRADING)]
  ) {
    setState(cluster, State.SKIPPED, nowMs, reason);
  }
  spec.phase = Phase.ABORTED;
  spec.finishedMs = nowMs;
  setReason(spec, reason);
};

/** Without another canary, the next wave would be the first to try the versions, all at once. */
function replaceCanary(spec: StagedUpgradeSpec): void {
  if (spec.clusters.some(({ state }) => state === State.UPGRADED || state === State.UPGRADING)) {
    return;
  }
  const pending = clustersIn(spec, State.PENDING);
  const [first] = pending;
  const next = pending.find(({ wave, code }) => wave === first?.wave && code === "") ?? first;
  if (next === undefined) return;
  next.wave = 0;
  spec.clusters = [next, ...spec.clusters.filter((cluster) => cluster !== next)];
  reopen(spec, 0);
}

/** Leaves a cluster out. A version change that has started on it continues. */
export function skip(name: string): Control {
  return (spec, { identity, nowMs }) => {
    const action = `Cannot skip cluster ${JSON.stringify(name.slice(0, 64))}`;
    const cluster = spec.clusters.find((each) => each.name === name);
    if (cluster === undefined) {
      throw new CodedError("notFound", `${action}: it is not part of this staged upgrade`);
    }
    if (cluster.state === State.SKIPPED) return;
    if (cluster.state === State.UPGRADED && cluster.failingSinceMs === 0) {
      throw new CodedError(
        "failedPrecondition",
        `${action}: it is already ${stateWordOf(cluster)}`,
      );
    }
    const reason = StagedUpgradeReason.ClusterSkipped(`skipped by ${identity}`);
    setState(cluster, State.SKIPPED, nowMs, reason);
    if (cluster.wave === 0) replaceCanary(spec);
  };
}
