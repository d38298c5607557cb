// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts the answer of the Eviction API from the PodDisruptionBudgets. @module */

import {
  asText,
  asTree,
  type KubernetesPod,
  matchesSelector,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";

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
