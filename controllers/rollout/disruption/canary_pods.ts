// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a canary can be drained quickly, and which of its pods are evicted.
 *
 * Most changes are harmless, so this drain must cost nothing itself. It evicts only replicas
 * without volumes, and never the last ready one of a workload.
 *
 * @module
 */

import { listedNames } from "../../../lib/base/words.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import {
  asText,
  asTree,
  isEvictedByDrain,
  matchesNodeTerm,
  matchesSelector,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { strandedByDrain } from "../../../adapters/kubernetes/placement.ts";
import {
  type Placement,
  type PlacementPod,
  readPlacement,
} from "../../../adapters/kubernetes/placement_objects.ts";
import { isStorage } from "./drain.ts";

/** The nodes, pods and PodDisruptionBudgets of a cluster. */
export interface ClusterPods extends Placement {
  readonly budgets: readonly Tree[];
}

/** The drain of one canary. */
export interface CanaryPods {
  /** Why the node is not drained. */
  readonly blocker: string | undefined;
  readonly evicted: readonly PlacementPod[];
  /** The pods that a full drain would evict too. */
  readonly kept: readonly PlacementPod[];
}

/** Reads a cluster. `list` returns the objects of a collection. */
export async function readClusterPods(
  list: (path: string) => Promise<readonly Tree[]>,
): Promise<ClusterPods> {
  const placement = await readPlacement(list);
  return { ...placement, budgets: await list("/apis/policy/v1/poddisruptionbudgets") };
}

/** Plans the drain of a node as a canary. */
export function planCanaryPods(
  cluster: ClusterPods,
  node: string,
  podSelector: string | undefined,
): CanaryPods {
  const queries = podSelector === undefined ? [] : [parseSelector(podSelector)];
  const replicas = Map.groupBy(cluster.pods, ({ workload }) => workload);
  const leaving = cluster.pods.filter((pod) =>
    pod.node === node && isEvictedByDrain(pod) && labelsMatch(queries, pod.labels)
  );
  const { evicted = [], kept = [] } = Object.groupBy(
    leaving,
    (pod) => isMovable(pod, replicas.get(pod.workload) ?? []) ? "evicted" : "kept",
  );
  const blocker = whyNoRoom(cluster, node, leaving) ?? whyProtected(cluster.budgets, evicted);
  return { blocker, evicted, kept };
}

/** An eviction restarts the work of a Job, and can make a database fail over. */
function isMovable(pod: PlacementPod, replicas: readonly PlacementPod[]): boolean {
  return !pod.owners.includes("Job") && pod.claims.length === 0 && !isStorage(pod) &&
    replicas.some((other) => other !== pod && other.isReady);
}

/** A kept pod counts too: after a restart it could not return to the cordoned node. */
export function whyNoRoom(
  cluster: Placement,
  node: string,
  leaving: readonly PlacementPod[],
): string | undefined {
  const others = cluster.nodes.filter(({ name }) => name !== node);
  if (others.length === cluster.nodes.length) return "the machine has no Node";
  if (others.length === 0) return "the cluster has no other node";
  const stranded = strandedByDrain(cluster, node).filter((pod) => leaving.includes(pod));
  const pinned = stranded.filter(({ volumes }) =>
    volumes.some((terms) => !others.some((each) => terms.some((one) => matchesNodeTerm(one, each))))
  );
  if (pinned.length > 0) return `local volumes bind ${workloadsOf(pinned)} to the node`;
  return stranded.length > 0
    ? `no other node has the capacity for ${workloadsOf(stranded)}`
    : undefined;
}

/** Names the budgets that allow no eviction of these pods now. */
export function whyProtected(
  budgets: readonly Tree[],
  pods: readonly PlacementPod[],
): string | undefined {
  const names = budgets.flatMap(({ metadata, spec, status }) => {
    const selector = valueAt(spec, "selector");
    const namespace = asText(valueAt(metadata, "namespace"));
    const isBlocking = Boolean(selector) && !valueAt(status, "disruptionsAllowed") &&
      pods.some((pod) =>
        pod.isReady && pod.namespace === namespace && matchesSelector(asTree(selector), pod.labels)
      );
    return isBlocking ? `${namespace}/${asText(valueAt(metadata, "name"))}` : [];
  });
  return names.length > 0
    ? `PodDisruptionBudget ${listedNames(names)} allows no eviction`
    : undefined;
}

/** Names the workloads of some pods. */
export function workloadsOf(pods: readonly PlacementPod[]): string {
  return listedNames([...new Set(pods.map(({ workload }) => workload))]);
}

/** Those of the `remaining` pods whose workloads keep a ready pod among `all`. */
export function listEvictable(
  remaining: readonly PlacementPod[],
  all: readonly PlacementPod[],
): PlacementPod[] {
  const isServing = ({ isReady, isTerminating }: PlacementPod) => isReady && !isTerminating;
  const staying = new Set(
    all.filter((pod) => isServing(pod) && !remaining.includes(pod)).map(({ workload }) => workload),
  );
  return [...Map.groupBy(remaining, ({ workload }) => workload)].flatMap(([workload, pods]) => {
    const last = staying.has(workload) ? undefined : pods.find(isServing);
    return pods.filter((pod) => pod !== last && !pod.isTerminating);
  });
}
