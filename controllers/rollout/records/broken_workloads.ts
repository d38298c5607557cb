// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads which workloads the drain rule has found to be broken by a change, and on which machine. @module */

import { type Found, partitioned } from "../../../lib/cosi/inputs.ts";
import {
  type ClusterDrainStatusSpec,
  type ReplicaFailure,
  ReplicaFailure_State as State,
  type RolloutWorkloads,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";

/** The input for the drains of a machine's cluster. Only its own failures trigger a reconcile. */
export const BROKEN_WORKLOADS = partitioned(ClusterDrainStatus, LABEL_CLUSTER, (spec) => ({
  own: listCausedByChange(spec).map(({ failure }) => [failure.machine, failure.sinceMs] as const),
}));

/** The keys of the rollouts that break a workload on a machine. */
export function listBreakingKeys(id: string, drains: Found<typeof ClusterDrainStatus>): string[] {
  return listCausedByChange(drains?.spec).flatMap(({ rollout, failure }) =>
    failure.machine === id ? rollout.keys : []
  );
}

/** The failures that a comparison with an unchanged node has attributed to their rollout. */
export function listCausedByChange(
  spec: ClusterDrainStatusSpec | undefined,
): { rollout: RolloutWorkloads; failure: ReplicaFailure }[] {
  return (spec?.rollouts ?? []).flatMap((rollout) =>
    rollout.workloads.flatMap(({ failure }) =>
      failure?.state === State.CAUSED_BY_CHANGE ? { rollout, failure } : []
    )
  );
}
