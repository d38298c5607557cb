// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says which clusters a staged upgrade waits for. @module */

import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { checkRoundOf } from "./staged_upgrade.ts";

/** The unfinished clusters of the present wave, or between two waves those that hold the next. */
export function listAwaited({ phase, clusters, waves }: StagedUpgradeSpec): StagedCluster[] {
  if (phase !== Phase.RUNNING) return [];
  const isBetweenWaves = waves.find(({ finishedMs }) => finishedMs === 0)?.startedMs === 0;
  return clusters.filter(({ state, wave, isBlocked }) =>
    state === State.UPGRADED
      ? isBetweenWaves && isBlocked
      : (state === State.PENDING || state === State.UPGRADING) && waves[wave]?.startedMs
  );
}

/**
 * Whether the staged upgrade is working on an awaited cluster. The others wait for a free place, or
 * for a hold to end. A staged change leaves a held cluster pending, so it is not between two steps.
 */
export function hasTurn(
  { state, baselineMs, stepStartedMs }: StagedCluster,
  { settings }: StagedUpgradeSpec,
): boolean {
  if (state === State.PENDING) return baselineMs > 0;
  return state === State.UPGRADED || stepStartedMs > 0 || settings?.change !== undefined;
}

/** Whether an awaited cluster only has to pass its health checks, which no locked machine holds. */
export function isChecking(cluster: StagedCluster): boolean {
  return cluster.state === State.UPGRADED || checkRoundOf(cluster) !== undefined;
}

/** Whether the staged upgrade can still continue without a cluster. */
export function isSkippable({ state, isBlocked, failingSinceMs }: StagedCluster): boolean {
  return state === State.UPGRADED ? isBlocked || failingSinceMs > 0 : state !== State.SKIPPED;
}
