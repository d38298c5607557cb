// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the workloads for which a change of some nodes leaves no room. The plan asks with predicted
 * nodes, and the health gate with a node from before and after its change.
 *
 * The same pods are placed on the old and on the new nodes, so only the nodes can cause a result.
 * Cordons and outages pass, and count on neither side.
 *
 * @module
 */

import { isSame } from "../../../adapters/kubernetes/collections.ts";
import { type Blocker, blockerOf, nodeBlockerOf } from "../../../adapters/kubernetes/placement.ts";
import type {
  Placement,
  PlacementNode,
  PlacementPod,
} from "../../../adapters/kubernetes/placement_objects.ts";
import { keyOf } from "../../../adapters/kubernetes/room.ts";

/** A workload that loses its room. */
export interface Misfit {
  readonly workload: string;
  /** Such as `Deployment shop/web fits on no node (insufficient memory)`. */
  readonly message: string;
  /** The changed nodes on which it had room. */
  readonly nodes: readonly string[];
}

type Loss = Omit<Misfit, "workload">;

interface Comparison {
  readonly before: ReadonlyMap<string, PlacementNode>;
  readonly after: ReadonlyMap<string, PlacementNode>;
  readonly changed: readonly PlacementNode[];
  readonly podsOn: PodsOn;
  /** The same, once the pods that the changed nodes no longer hold have moved. */
  readonly podsLaterOn: PodsOn;
  readonly withoutSurge: ReadonlySet<string>;
}

type PodsOn = (node: string) => readonly PlacementPod[];

/**
 * @param changed The new form of some of the placement's nodes.
 * @param judged The pods whose workloads need room, each with the node that must be able to take it.
 */
export function findMisfits(
  { nodes, pods, templates = [], withoutSurge = new Set() }: Placement,
  changed: readonly PlacementNode[],
  judged: readonly PlacementPod[] = [...pods, ...templates],
): Misfit[] {
  const byName = (all: readonly PlacementNode[]) => new Map(all.map((node) => [node.name, node]));
  const before = byName(nodes);
  const mayLose = findLosers(before, byName(changed));
  if (!judged.some(mayLose)) return [];
  const byNode = Map.groupBy(pods, ({ node }) => node);
  const after = byName([...nodes, ...changed]);
  const podsOn: PodsOn = (node) => byNode.get(node) ?? [];
  const podsLaterOn = moveRejectedPods([...after.values()], changed, podsOn);
  const comparison = { before, after, changed, podsOn, podsLaterOn, withoutSurge };
  const lasting = judged.filter(({ isStatic, owners }) => !isStatic && !owners.includes("Job"));
  return [...Map.groupBy(lasting, ({ workload }) => workload)].flatMap(([workload, own]) => {
    if (!own.some(mayLose)) return [];
    const loss = own.some(isDaemon)
      ? findLostDaemonSet(own, comparison)
      : firstOf(sampleOf(own, comparison), (pod) => findLostPlace(pod, comparison));
    const { message, nodes } = loss ?? firstOf(own, (pod) => findOutgrownNode(pod, comparison)) ??
      {};
    return message && nodes ? { workload, message: `${workload} ${message}`, nodes } : [];
  });
}

/** While each node keeps its size, only a pod that a node newly refuses can lose its room. */
function findLosers(
  before: ReadonlyMap<string, PlacementNode>,
  changed: ReadonlyMap<string, PlacementNode>,
): (pod: PlacementPod) => boolean {
  const nodes = [...changed.values()];
  if (nodes.some(({ name, allocatable }) => !isSame(before.get(name)?.allocatable, allocatable))) {
    return () => true;
  }
  const newlyRefuses = (node: PlacementNode | undefined, pod: PlacementPod): boolean => {
    const old = node && before.get(node.name);
    return Boolean(node && old && nodeBlockerOf(pod, node) && !nodeBlockerOf(pod, old));
  };
  const answers = new Map<string, boolean>();
  return (pod) =>
    isDaemon(pod) ? newlyRefuses(changed.get(pod.node), pod) : answers.getOrInsertComputed(
      keyOf(pod),
      () => nodes.some((node) => newlyRefuses(node, pod)),
    );
}

function isOverfull({ allocatable }: PlacementNode, pods: readonly PlacementPod[]): boolean {
  return Object.entries(allocatable).some(([name, amount]) =>
    pods.reduce((sum, { requests }) => sum + (requests[name] ?? 0), 0) > amount
  );
}

/** A restarted kubelet rejects the pods that exceed its node, and their replacements go elsewhere. */
function moveRejectedPods(
  nodes: readonly PlacementNode[],
  changed: readonly PlacementNode[],
  podsOn: PodsOn,
): PodsOn {
  const moved = new Map<string, readonly PlacementPod[]>();
  const podsLaterOn: PodsOn = (node) => moved.get(node) ?? podsOn(node);
  const rejected = changed.filter((node) => isOverfull(node, podsOn(node.name))).flatMap((node) => {
    const kept = podsOn(node.name).filter(isOnEveryNode);
    moved.set(node.name, kept);
    return podsOn(node.name).filter((pod) => {
      if (isOnEveryNode(pod)) return false;
      const isRejected = blockerOf(pod, node, kept)?.kind === "resources";
      if (!isRejected) kept.push(pod);
      return isRejected;
    });
  });
  for (const replicas of Map.groupBy(rejected, ({ revision }) => revision).values()) {
    for (const node of nodes) {
      while (replicas[0] && !blockerOf(replicas[0], node, podsLaterOn(node.name))) {
        moved.set(node.name, [...podsLaterOn(node.name), ...replicas.splice(0, 1)]);
      }
    }
  }
  return podsLaterOn;
}

function isOnEveryNode(pod: PlacementPod): boolean {
  return pod.isStatic || isDaemon(pod);
}

function firstOf(pods: readonly PlacementPod[], find: (pod: PlacementPod) => Loss | undefined) {
  return pods.values().map(find).find(Boolean);
}

function isDaemon({ owners }: PlacementPod): boolean {
  return owners.includes("DaemonSet");
}

/** The replicas of one revision differ only in their volumes. Those of changed nodes go first. */
function sampleOf(pods: readonly PlacementPod[], { before, after }: Comparison): PlacementPod[] {
  const kinds = Map.groupBy(pods, ({ revision, volumes, uid }) => volumes.length ? uid : revision);
  return [...kinds.values()].flatMap((all) =>
    all.find(({ node }) => before.get(node) !== after.get(node)) ?? all.slice(0, 1)
  );
}

/** The blocker that a node's change puts in the way of a pod that has fitted beside `others`. */
function newBlockerOf(
  pod: PlacementPod,
  node: string,
  others: readonly PlacementPod[],
  { before, after }: Comparison,
): Blocker | undefined {
  const [old, present] = [before.get(node), after.get(node)];
  return old && present && old !== present && !blockerOf(pod, old, others)
    ? blockerOf(pod, present, others)
    : undefined;
}

function without(pod: PlacementPod, pods: readonly PlacementPod[]): PlacementPod[] {
  return pods.filter(({ uid }) => uid !== pod.uid);
}

/** A pod's replacement needs a node, and a rolling update needs one while the pod still runs. */
function findLostPlace(pod: PlacementPod, comparison: Comparison): Loss | undefined {
  const { after, changed, podsOn, podsLaterOn } = comparison;
  const compare = (othersOn: PodsOn, othersLaterOn = othersOn) =>
    // Most nodes of a large cluster are ruled out without their pods.
    after.values().some((node) =>
        !blockerOf(pod, node, []) && !blockerOf(pod, node, othersLaterOn(node.name))
      )
      ? []
      : changed.flatMap(({ name }) => {
        const blocker = newBlockerOf(pod, name, othersOn(name), comparison);
        return blocker ? { ...blocker, name } : [];
      });
  const lossOf = (text: string, lost: ReturnType<typeof compare>): Loss | undefined =>
    lost[0] && { message: `${text} (${lost[0].message})`, nodes: lost.map(({ name }) => name) };
  return lossOf("fits on no node", compare((node) => without(pod, podsOn(node)))) ??
    lossOf(
      "has no room for the additional pod of a rolling update",
      pod.owners.includes("ReplicaSet") && !comparison.withoutSurge.has(pod.workload)
        ? compare(podsOn, podsLaterOn).filter(({ kind }) => kind === "resources")
        : [],
    );
}

/** A taint or a label may take a DaemonSet off some nodes on purpose. */
function findLostDaemonSet(
  pods: readonly PlacementPod[],
  comparison: Comparison,
): Loss | undefined {
  const lost = pods.map((pod) => newBlockerOf(pod, pod.node, [], comparison));
  const remains = pods.some((pod) => {
    const node = comparison.after.get(pod.node);
    return node !== undefined && !blockerOf(pod, node, []);
  });
  const blocker = lost.find(Boolean);
  return remains || blocker === undefined ? undefined : {
    message: `fits on no node (${blocker.message})`,
    nodes: pods.filter((_, at) => lost[at]).map(({ node }) => node),
  };
}

/** A node that is too small for a pod, with only the pods that every node has, was not meant to be. */
function findOutgrownNode(pod: PlacementPod, comparison: Comparison): Loss | undefined {
  const fixed = without(pod, comparison.podsOn(pod.node)).filter(isOnEveryNode);
  const blocker = newBlockerOf(pod, pod.node, fixed, comparison);
  return blocker?.kind === "resources"
    ? { message: `no longer fits on its node (${blocker.message})`, nodes: [pod.node] }
    : undefined;
}
