// SPDX-License-Identifier: AGPL-3.0-or-later

/** The statuses of staged upgrades. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  StagedManifestSyncSpecSchema,
  StagedStopSpecSchema,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeSpecSchema,
  StagedUpgradeStep_Kind as Kind,
  type StagedWave,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** The plan and the progress of the StagedUpgradeConfig with the same ID. */
export const StagedUpgrade = defineResource({
  type: "StagedUpgrades.batuta.altlinux.org",
  namespace: "default",
  schema: StagedUpgradeSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Phase", jsonPath: "{.phase}" },
      { name: "Message", jsonPath: "{.message}" },
    ],
  },
});

/** The running manifest steps of the StagedUpgradeConfig with the same ID. A restart repeats them. */
export const StagedManifestSync = defineResource({
  type: "StagedManifestSyncs.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: StagedManifestSyncSpecSchema,
  writer: "controller",
  access: "hidden",
  ephemeral: true,
});

/** Exists while the paused or failed StagedUpgradeConfig with the same ID holds the rollouts that it has started. */
export const StagedStop = defineResource({
  type: "StagedStops.batuta.altlinux.org",
  namespace: "default",
  schema: StagedStopSpecSchema,
  writer: "controller",
  access: "hidden",
});

/** Whether a staged upgrade has completed or was aborted. A failed one can still be resumed. */
export function hasEnded({ phase }: StagedUpgradeSpec): boolean {
  return phase === Phase.COMPLETED || phase === Phase.ABORTED;
}

/** Whether a cluster has started, and the staged upgrade has not ended. Its plan is then fixed. */
export function isUnderWay(spec: StagedUpgradeSpec): boolean {
  return !hasEnded(spec) && spec.clusters.some(({ startedMs }) => startedMs > 0);
}

/** Whether a staged upgrade still changes or watches a cluster. At most one does. */
export function ownsCluster(spec: StagedUpgradeSpec, cluster: string): boolean {
  return !hasEnded(spec) &&
    spec.clusters.some(({ name, state }) => name === cluster && state !== State.SKIPPED);
}

/** Identifies the run of its health checks that a cluster needs: before its turn, as a step, or after a soak time. */
export function checkRoundOf(
  { state, steps, step, baselineMs, stepStartedMs }: StagedCluster,
): string | undefined {
  if (state === State.PENDING && baselineMs > 0) return `staged/before/${baselineMs}`;
  const isChecking = state === State.UPGRADED ||
    state === State.UPGRADING && steps[step]?.kind === Kind.HEALTH_CHECKS;
  return isChecking && stepStartedMs > 0 ? `staged/${stepStartedMs}` : undefined;
}

/** Whether a cluster has got a staged change that has failed there, or has not reached all its machines. */
export function isInterrupted({ state, writtenMs, step }: StagedCluster): boolean {
  return writtenMs > 0 && (state === State.FAILED || step === 0);
}

/** Whether a cluster has got a staged change that has changed none of its machines. */
export function isUnchanged({ state, writtenMs, changedMachines }: StagedCluster): boolean {
  return state === State.UPGRADED && writtenMs > 0 && changedMachines === 0;
}

/** When the soak time before a wave ends. */
export function soakEndMs({ waves }: StagedUpgradeSpec, index: number, seconds: number): number {
  const finishedMs = Math.max(...waves.slice(0, index).map(({ finishedMs }) => finishedMs));
  return waves[index]?.soakEndedMs || finishedMs + seconds * 1000;
}

/** The wave that waits for its soak time, if one does. */
export function findSoakingWave(spec: StagedUpgradeSpec, nowMs: number): StagedWave | undefined {
  const index = spec.waves.findIndex(({ finishedMs }) => finishedMs === 0);
  const isSoaking = spec.phase === Phase.RUNNING && index > 0 && !spec.waves[index]?.startedMs &&
    nowMs < soakEndMs(spec, index, spec.settings?.soakSeconds ?? 0);
  return isSoaking ? spec.waves[index] : undefined;
}
