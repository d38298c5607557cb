// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the answer of the Eviction API from the PodDisruptionBudgets. @module */

import {
  asText,
  asTree,
  isEvictedByDrain,
  type KubernetesPod,
  matchesSelector,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { type ClusterPods, isStorage } from "./replicas.ts";
import type { PlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";

/** Why Kubernetes would refuse to evict a pod. */
export interface PredictedRefusal {
  /**
   * - `overlap`: several budgets select the pod, which Kubernetes never evicts.
   * - `unready`: its budget lacks healthy pods, and so protects the unready ones too.
   * - `exhausted`: its budget allows no further disruption.
   */
  readonly cause: "overlap" | "unready" | "exhausted";
  readonly budgets: readonly Tree[];
}

/** One list of budgets is asked about all pods of a cluster. */
const BY_NAMESPACE = new WeakMap<readonly Tree[], Map<string, Tree[]>>();

/** Absent if Kubernetes would evict the pod now. */
export function predictRefusal(
  all: readonly Tree[],
  pod: KubernetesPod,
): PredictedRefusal | undefined {
  if (pod.isTerminating || ["Pending", "Succeeded", "Failed"].includes(pod.phase)) return undefined;
  const byNamespace = BY_NAMESPACE.getOrInsertComputed(
    all,
    () => Map.groupBy(all, ({ metadata }) => asText(valueAt(metadata, "namespace"))),
  );
  const budgets = (byNamespace.get(pod.namespace) ?? []).filter(({ spec }) => {
    const { selector } = asTree(spec);
    return Boolean(selector) && matchesSelector(asTree(selector), pod.labels);
  });
  const [budget, second] = budgets;
  if (second !== undefined) return { cause: "overlap", budgets };
  const { disruptionsAllowed, currentHealthy = 0, desiredHealthy = 0 } = asTree(budget?.status);
  if (budget === undefined || disruptionsAllowed) return undefined;
  if (pod.isReady) return { cause: "exhausted", budgets };
  const isHealthy = Number(desiredHealthy) > 0 && Number(currentHealthy) >= Number(desiredHealthy);
  return isHealthy || valueAt(budget, "spec", "unhealthyPodEvictionPolicy") === "AlwaysAllow"
    ? undefined
    : { cause: "unready", budgets };
}

/**
 * The budgets that keep a pod on its node until a user acts. A storage system and CloudNativePG lift
 * their own budgets after the cordon, and those protect data, so no acceptance overrides them.
 */
export function listBlockingBudgets(pod: PlacementPod, cluster: ClusterPods): readonly Tree[] {
  const switchesOver = "cnpg.io/cluster" in pod.labels &&
    (cluster.replicas.get(pod.workload)?.length ?? 0) > 1;
  if (!isEvictedByDrain(pod) || isStorage(pod) || switchesOver) return [];
  return predictRefusal(cluster.budgets, pod)?.budgets ?? [];
}
