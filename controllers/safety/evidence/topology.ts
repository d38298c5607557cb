// SPDX-License-Identifier: AGPL-3.0-or-later

/** Counts the values of the node labels that pods use as topology keys, before and after a change. @module */

import { nodeBlockerOf } from "../../../adapters/kubernetes/placement.ts";
import type {
  Placement,
  PlacementNode,
  PlacementPod,
  Topology,
} from "../../../adapters/kubernetes/placement_objects.ts";
import type { Misfit } from "./misfits.ts";

/**
 * The workloads that need more values of a label than the changed nodes leave. Renaming a value
 * keeps the count.
 *
 * @param changed The new form of some of the placement's nodes.
 */
export function findLostTopologies(
  { nodes, pods }: Placement,
  changed: readonly PlacementNode[],
): Misfit[] {
  const byName = new Map(changed.map((node) => [node.name, node]));
  const after = nodes.map((node) => byName.get(node.name) ?? node);
  const users = pods.filter(({ topologies, owners }) =>
    topologies.length > 0 && !owners.includes("Job")
  );
  return [...Map.groupBy(users, ({ workload }) => workload)].flatMap(([workload, own]) => {
    // During a rolling update, the pods of two revisions are not all wanted.
    const replicas = [...Map.groupBy(own, ({ revision }) => revision).values()]
      .reduce((most, each) => each.length > most.length ? each : most);
    const [pod] = replicas;
    if (pod === undefined) return [];
    return pod.topologies.flatMap((topology) => {
      const { key, values } = topology;
      const needed = values === "onePerReplica" ? replicas.length : values;
      const [had, has] = [countValues(pod, topology, nodes), countValues(pod, topology, after)];
      if (has >= Math.min(had, needed)) return [];
      const message = `${workload} needs ${needed} ${needed === 1 ? "value" : "values"} ` +
        `of the node label ${key}, and its nodes have ${has}`;
      const relabeled = nodes.filter((node, at) =>
        after[at] && valueOn(pod, key, node) !== valueOn(pod, key, after[at])
      );
      return { workload, message, nodes: relabeled.map(({ name }) => name) };
    }).slice(0, 1);
  });
}

/** A node without the label takes any number of pods with an anti-affinity, and none that spread. */
function countValues(
  pod: PlacementPod,
  { key, values }: Topology,
  nodes: readonly PlacementNode[],
): number {
  const found = new Set(nodes.map((node) => valueOn(pod, key, node)));
  found.delete(false);
  return found.delete(undefined) && values === "onePerReplica" ? Infinity : found.size;
}

/** `false` if the node does not admit the pod. */
function valueOn(pod: PlacementPod, key: string, node: PlacementNode): string | undefined | false {
  return !nodeBlockerOf({ ...pod, volumes: [] }, node) && node.labels[key];
}
