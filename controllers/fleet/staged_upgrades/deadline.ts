// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reports the progress deadlines of its clusters in a staged upgrade, for the commands that wait for it. @module */

import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type {
  StagedCluster,
  StagedUpgradeSpec,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ProgressDeadlineStatus } from "../../../resources/rollout/rollout.ts";
import { hasTurn, listAwaited } from "../../../resources/staged_upgrades/awaited.ts";

/** Whether an awaited cluster has exceeded its deadline, and no other one advances. */
export function isDeadlineExceeded(
  spec: StagedUpgradeSpec,
  state: StateView,
  nowMs: number,
): boolean {
  const isLate = ({ name, wave, startedMs }: StagedCluster): boolean => {
    const timers = peekResource(state, ProgressDeadlineStatus, name)?.spec.operations ?? [];
    if (!timers.some(({ isExceeded }) => isExceeded)) return false;
    // The staged upgrade may be the fix of an operation that was late before it.
    const sinceMs = startedMs || (spec.waves[wave]?.startedMs ?? 0);
    const { progressDeadlineMs } = settingsOf(peekResource(state, Cluster, name)?.metadata);
    return nowMs - sinceMs >= progressDeadlineMs;
  };
  const advances = (each: StagedCluster) => hasTurn(each, spec) && !each.isBlocked && !isLate(each);
  const awaited = listAwaited(spec);
  return awaited.some(isLate) && !awaited.some(advances);
}
