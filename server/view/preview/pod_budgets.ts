// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of PodDisruptionBudgets that would block a drain until someone acts. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { BUDGETS, PODS } from "../../../adapters/kubernetes/cluster_objects.ts";
import {
  type ListCalls,
  type ListObjects,
  readCollection,
  withFallback,
} from "../../../adapters/kubernetes/collections.ts";
import {
  asText,
  asTree,
  isEvictedByDrain,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import type { PlacementPod } from "../../../adapters/kubernetes/placement_objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { predictRefusal } from "../../../controllers/rollout/drain/pod_budgets.ts";
import { startLookup } from "./lookup.ts";

const LONGHORN = "/apis/longhorn.io/v1beta2";

/** Longhorn's default, and the only policy under which it neither moves nor gives up a last replica. */
const BLOCKING_POLICY = "block-if-contains-last-replica";

function longhornLabelOf(budget: Tree, key: string): string {
  return asText(valueAt(budget, "spec", "selector", "matchLabels", `longhorn.io/${key}`));
}

/** CloudNativePG switches over when the primary's node is cordoned. */
function hasStandby(budget: Tree, databases: readonly Tree[]): boolean {
  return databases.some((each) =>
    nameOf(budget) === `${nameOf(each)}-primary` && Number(valueAt(each, "spec", "instances")) > 1
  );
}

/** Whether a budget allows no eviction even when all its pods are healthy. */
export function needsEveryPod(budget: Tree): boolean {
  const expected = Number(valueAt(budget, "status", "expectedPods"));
  return expected > 0 && Number(valueAt(budget, "status", "desiredHealthy")) >= expected;
}

/** `NAMESPACE/NAME`. */
export function nameOf({ metadata }: Tree): string {
  return ["namespace", "name"].map((key) => asText(valueAt(metadata, key))).join("/");
}

/** The warning for a plan that drains nodes. */
export async function warnOfPodBudgets(
  kubernetes: ListCalls,
  target: KubernetesTarget,
): Promise<string | undefined> {
  const { list, whyUnknown } = startLookup(kubernetes, target);
  let cause: string | undefined;
  const sentences = await describeBlockingBudgets(withFallback(list, (error) => {
    if (codeOf(error) !== "notFound") cause ??= whyUnknown(error);
    return [];
  }));
  if (cause !== undefined) {
    sentences.push(`Whether a PodDisruptionBudget blocks a drain is unknown, because ${cause}.`);
  }
  return sentences.join(" ") || undefined;
}

/** One sentence for each cause. `list` returns nothing for an unknown kind. */
export async function describeBlockingBudgets(list: ListObjects): Promise<string[]> {
  const budgets = await readCollection(list, BUDGETS);
  if (budgets.length === 0) return [];
  const { ofLonghorn = [], others = [] } = Object.groupBy(
    budgets.filter(needsEveryPod),
    (budget) => longhornLabelOf(budget, "component") ? "ofLonghorn" : "others",
  );
  const databases = others.length > 0 ? await list("/apis/postgresql.cnpg.io/v1/clusters") : [];
  const strict = others.filter((budget) => !hasStandby(budget, databases)).map(nameOf);
  return [
    ...strict.length === 0 ? [] : [
      `PodDisruptionBudget ${
        listedNames(strict, 10)
      } can never allow an eviction, and blocks the ` +
      "drain of its pods' nodes; add a replica, or relax the budget.",
    ],
    ...ofLonghorn.length === 0 ? [] : await describeLastReplicas(ofLonghorn, list),
    ...describeRefusedPods(budgets, await readCollection(list, PODS)),
  ];
}

function describeRefusedPods(budgets: readonly Tree[], pods: readonly PlacementPod[]): string[] {
  const refused = pods.filter(isEvictedByDrain).flatMap((pod) => {
    const refusal = predictRefusal(budgets, pod);
    if (refusal === undefined) return [];
    const names = refusal.budgets.map(nameOf).join(", ");
    return { cause: refusal.cause, name: `${pod.workload} (${names})` };
  });
  return ([
    [
      "overlap",
      "Kubernetes evicts no pod that several PodDisruptionBudgets select",
      "let only one select each pod",
    ],
    [
      "unready",
      "A PodDisruptionBudget that lacks healthy pods protects the unready ones too",
      'fix the pods, or set "unhealthyPodEvictionPolicy: AlwaysAllow"',
    ],
  ] as const).flatMap(([cause, fact, remedy]) => {
    const names = new Set(refused.filter((each) => each.cause === cause).map(({ name }) => name));
    return names.size === 0
      ? []
      : `${fact}, which blocks the drain of ${listedNames([...names])}; ${remedy}.`;
  });
}

/** Longhorn lifts the budget of a cordoned node only if each of its volumes has another copy. */
async function describeLastReplicas(
  budgets: readonly Tree[],
  list: ListObjects,
): Promise<string[]> {
  const policy = (await list(`${LONGHORN}/settings`))
    .find(({ metadata }) => valueAt(metadata, "name") === "node-drain-policy");
  if ((policy?.value || BLOCKING_POLICY) !== BLOCKING_POLICY) return [];
  const guarded = new Set(budgets.map((budget) => longhornLabelOf(budget, "node")));
  const healthy = (await list(`${LONGHORN}/replicas`)).map(({ spec }) => asTree(spec))
    .filter(({ healthyAt, failedAt }) => healthyAt && !failedAt);
  const names = [...Map.groupBy(healthy, ({ volumeName }) => asText(volumeName))].flatMap(
    ([volume, replicas]) => {
      const [node = "", second] = new Set(replicas.map(({ nodeID }) => asText(nodeID)));
      return second === undefined && guarded.has(node) ? `${volume} on ${node}` : [];
    },
  );
  return names.length === 0 ? [] : [
    "Longhorn's PodDisruptionBudget blocks the drain of a node with the last healthy replica of a " +
    `volume: ${listedNames(names)}; add a replica, or change Longhorn's node-drain-policy.`,
  ];
}
