// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads from the controllers of pods how many replicas they want. @module */

import { asText, asTree, readLabels, type Tree } from "../../../adapters/kubernetes/objects.ts";
import { type PlacementPod, workloadOf } from "../../../adapters/kubernetes/placement_objects.ts";
import { codeOf } from "../../../lib/base/errors.ts";

/** Returns the objects of a collection. */
export type ListObjects = (path: string) => Promise<readonly Tree[]>;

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
  for (const kind of ["Deployment", "StatefulSet", "ReplicaSet"]) {
    // Most ReplicaSets belong to Deployments, and their list is long.
    const hasOtherOwner = ({ owners, workload }: PlacementPod): boolean =>
      owners.includes(kind) && !desired.has(workload);
    if (kind === "ReplicaSet" && !pods.some(hasOtherOwner)) continue;
    const known = new Set(desired.keys());
    const objects = await list(`/apis/apps/v1/${kind.toLowerCase()}s`).catch((error): Tree[] => {
      if (codeOf(error) !== "notFound" && codeOf(error) !== "permissionDenied") throw error;
      return [];
    });
    for (const object of objects) {
      const { namespace, name } = asTree(object.metadata);
      const workload = workloadOf({ kind, name }, asText(namespace), readLabels(object));
      if (known.has(workload)) continue;
      const { replicas = 1, minReadySeconds = 0 } = asTree(object.spec);
      desired.set(workload, {
        replicas: Number(replicas) + (desired.get(workload)?.replicas ?? 0),
        minReadyMs: 1_000 * Number(minReadySeconds),
      });
    }
  }
  return desired;
}
