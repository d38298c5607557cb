// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a rollout that a replica has stopped. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import {
  ReplicaFailure_State as State,
  type RolloutWorkloads,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { commandRemedy, type Remedy } from "../../../resources/reasons/remedy.ts";
import { undoByKeys } from "./changes.ts";
import type { Situation } from "./situation.ts";

/** Undoes the changes that have been shown to break a workload. */
export function undoBreaking(situation: Situation): Remedy[] {
  const { rollouts = [] } =
    peekResource(situation.reader, ClusterDrainStatus, situation.cluster)?.spec ?? {};
  const isCause = ({ workloads }: RolloutWorkloads): boolean =>
    workloads.some(({ failure }) => failure?.state === State.CAUSED_BY_CHANGE);
  return undoByKeys(situation, rollouts.filter(isCause).flatMap(({ keys }) => keys));
}

/** Continues without waiting for the workloads that fail. */
export function exemptFailing({ reader, cluster, workloads: failing }: Situation): Remedy[] {
  if (failing.length === 0) return [];
  const { exemptWorkloads } = settingsOf(reader.peek(refOf(Cluster, cluster))?.metadata);
  return [commandRemedy(
    "Continue without waiting for the workload.",
    [
      "cluster",
      "set",
      cluster,
      "--exempt-workloads",
      [...new Set([...exemptWorkloads, ...failing])].join(","),
    ],
    {
      loss: "protection",
      loses: `the last ready replica of ${failing.join(", ")}, until you reset the setting`,
    },
  )];
}
