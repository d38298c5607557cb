// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of PodDisruptionBudgets that would block a drain for ever. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { asText, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";

/** Longhorn and CloudNativePG lift such a budget on a cordoned node, if the data has another copy. */
function isLiftedByOperator(budget: Tree, databases: readonly Tree[]): boolean {
  if (valueAt(budget, "spec", "selector", "matchLabels", "longhorn.io/component")) return true;
  return databases.some((each) =>
    nameOf(budget) === `${nameOf(each)}-primary` && Number(valueAt(each, "spec", "instances")) > 1
  );
}

/** Whether a budget allows no eviction even when all its pods are healthy. */
export function needsEveryPod(budget: Tree): boolean {
  const expected = Number(valueAt(budget, "status", "expectedPods"));
  return expected > 0 && Number(valueAt(budget, "status", "desiredHealthy")) >= expected;
}

function nameOf({ metadata }: Tree): string {
  return ["namespace", "name"].map((key) => asText(valueAt(metadata, key))).join("/");
}

/** The warning for a plan that drains nodes; absent also if Kubernetes does not answer. */
export async function warnOfPodBudgets(
  kubernetes: Pick<KubernetesApi, "list">,
  target: KubernetesTarget,
  signal: AbortSignal,
): Promise<string | undefined> {
  const list = (path: string) =>
    kubernetes.list(target, path, { signal }).catch((error): Tree[] => {
      if (codeOf(error) === undefined && !signal.aborted) throw error;
      return [];
    });
  return await describeStrictBudgets(list);
}

/** Names the budgets that never allow an eviction. `list` returns nothing for an unknown kind. */
export async function describeStrictBudgets(
  list: (path: string) => Promise<readonly Tree[]>,
): Promise<string | undefined> {
  const strict = (await list("/apis/policy/v1/poddisruptionbudgets")).filter(needsEveryPod);
  const databases = strict.length > 0 ? await list("/apis/postgresql.cnpg.io/v1/clusters") : [];
  const names = strict.filter((budget) => !isLiftedByOperator(budget, databases)).map(nameOf);
  if (names.length === 0) return undefined;
  return `PodDisruptionBudget ${listedNames(names)} can never allow an eviction, and blocks the ` +
    "drain of its pods' nodes; add a replica, or relax the budget.";
}
