// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads from the controllers of pods how many replicas they want. @module */

import {
  DEPLOYMENTS,
  REPLICA_SETS,
  STATEFUL_SETS,
} from "../../../adapters/kubernetes/cluster_objects.ts";
import { type ListObjects, readCollection } from "../../../adapters/kubernetes/collections.ts";
import type { PlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";
import { codeOf } from "../../../lib/base/errors.ts";

/** What the controller of a workload asks for. */
export interface Desired {
  readonly replicas: number;
  readonly minReadyMs: number;
}

/** Deployments, StatefulSets, and the ReplicaSets of any other owner, by workload. */
export async function readDesired(
  list: ListObjects,
  pods: readonly PlacementPod[],
): Promise<Map<string, Desired>> {
  const desired = new Map<string, Desired>();
  const hasOtherOwner = ({ owners, workload }: PlacementPod): boolean =>
    owners.includes("ReplicaSet") && !desired.has(workload);
  for (const collection of [DEPLOYMENTS, STATEFUL_SETS, REPLICA_SETS]) {
    // Most ReplicaSets belong to Deployments, and their list is long.
    if (collection === REPLICA_SETS && !pods.some(hasOtherOwner)) continue;
    const controllers = await readCollection(list, collection).catch((error) => {
      if (codeOf(error) !== "notFound" && codeOf(error) !== "permissionDenied") throw error;
      return [];
    });
    for (const own of controllers.filter(({ workload }) => !desired.has(workload))) {
      const other = desired.get(own.workload);
      desired.set(own.workload, other ? { ...own, replicas: own.replicas + other.replicas } : own);
    }
  }
  return desired;
}
