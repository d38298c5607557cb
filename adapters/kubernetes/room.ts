// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds room for many pods on many nodes. Most pods have the same constraints as many others, so each
 * node is tested once for each kind of pod.
 *
 * @module
 */

import { isEvictedByDrain } from "./objects.ts";
import { type Blocker, conflictOf, nodeBlockerOf, shortageOf } from "./placement.ts";
import type { Placement, PlacementNode, PlacementPod } from "./placement_objects.ts";

/** Takes the room for a pod's replacement on another node. Returns false if there is none. */
export type ReserveRoom = (pod: PlacementPod) => boolean;

type Constraints = Pick<PlacementPod, "tolerations" | "selectors" | "volumes">;
type Kind = Blocker["kind"] | undefined;

/** A node with its pods. */
interface Load {
  readonly node: PlacementNode;
  readonly pods: PlacementPod[];
  readonly used: Map<string, number>;
}

/** The free room of a cluster. */
interface Room {
  podsOn(node: string): readonly PlacementPod[];
  /** The schedulable nodes that admit a pod and have its resources, the emptiest first. */
  candidatesOf(pod: PlacementPod): readonly Load[];
}

/** The answers for one list of nodes, by the keys of pods. */
interface Answers {
  readonly blockers: Map<string, Kind[]>;
  readonly counts: Map<string, Map<Kind, number>>;
  readonly capacities: Map<string, number>;
}

const ANSWERS = new WeakMap<readonly PlacementNode[], Answers>();
/** Listed pods share their equal fields. */
const TEXTS = new WeakMap<object, string>();
const ROOMS = new WeakMap<Placement, Room>();

function nothingUsed(): number {
  return 0;
}

function answersOf(nodes: readonly PlacementNode[]): Answers {
  return ANSWERS.getOrInsertComputed(
    nodes,
    () => ({ blockers: new Map(), counts: new Map(), capacities: new Map() }),
  );
}

function textOf(value: object): string {
  return TEXTS.getOrInsertComputed(value, JSON.stringify);
}

/** Equal for pods that the same nodes admit. */
export function keyOf({ tolerations, selectors, volumes }: Constraints, requests?: object): string {
  const ofVolumes = volumes.length > 0 ? JSON.stringify(volumes) : "";
  return textOf(tolerations) + textOf(selectors) + ofVolumes + (requests ? textOf(requests) : "");
}

/** For each node, what keeps a pod off it whatever its size. */
function blockersOf(pod: Constraints, nodes: readonly PlacementNode[]): readonly Kind[] {
  return answersOf(nodes).blockers.getOrInsertComputed(
    keyOf(pod),
    () => nodes.map((node) => nodeBlockerOf(pod, node)?.kind),
  );
}

/** How many such pods the nodes could hold if they were empty. Only the nodes can change that. */
export function capacityFor(replica: PlacementPod, nodes: readonly PlacementNode[]): number {
  const { tolerations, selectors, requests } = replica;
  const pod = { tolerations, selectors, volumes: [] };
  return answersOf(nodes).capacities.getOrInsertComputed(keyOf(pod, requests), () => {
    const blockers = blockersOf(pod, nodes);
    const needs = Object.entries(requests).filter(([, amount]) => amount > 0);
    return nodes.reduce((sum, node, at) => {
      if (blockers[at] || shortageOf(replica, node, nothingUsed)) return sum;
      let most = Infinity;
      for (const [name, amount] of needs) {
        most = Math.min(most, (node.allocatable[name] ?? amount) / amount);
      }
      return sum + Math.floor(most);
    }, 0);
  });
}

/** What would keep a pod off the other nodes if they were empty; `undefined` for one that takes it. */
export function listBlockersElsewhere(pod: PlacementPod, nodes: readonly PlacementNode[]): Kind[] {
  const blockers = blockersOf(pod, nodes);
  const kindOn = (node: PlacementNode, at: number): Kind =>
    blockers[at] ?? shortageOf(pod, node, nothingUsed)?.kind;
  const counts = answersOf(nodes).counts.getOrInsertComputed(keyOf(pod, pod.requests), () => {
    const counts = new Map<Kind, number>();
    for (const kind of nodes.map(kindOn)) counts.set(kind, (counts.get(kind) ?? 0) + 1);
    return counts;
  });
  const isOfOtherNode = ([kind, count]: [Kind, number]): boolean =>
    count > 1 || nodes.some((node, at) => node.name !== pod.node && kindOn(node, at) === kind);
  return [...counts].filter(isOfOtherNode).map(([kind]) => kind);
}

function loadOf(node: PlacementNode, pods: readonly PlacementPod[]): Load {
  const load = { node, pods: [], used: new Map<string, number>() };
  for (const pod of pods) add(load, pod);
  return load;
}

function add({ pods, used }: Load, pod: PlacementPod): void {
  pods.push(pod);
  for (const name in pod.requests) {
    used.set(name, (used.get(name) ?? 0) + (pod.requests[name] ?? 0));
  }
}

function hasResources(pod: PlacementPod, { node, used }: Load): boolean {
  return !shortageOf(pod, node, (name) => used.get(name) ?? 0);
}

function roomOf(placement: Placement): Room {
  return ROOMS.getOrInsertComputed(placement, ({ nodes, pods }) => {
    const running = Map.groupBy(pods, ({ node }) => node);
    const podsOn = (node: string): readonly PlacementPod[] => running.get(node) ?? [];
    const open = nodes.map((node, at) => ({ ...loadOf(node, podsOn(node.name)), at }))
      .filter(({ node }) => node.isReady && !node.isUnschedulable)
      .sort((left, right) => left.pods.length - right.pods.length);
    const candidates = new Map<string, Load[]>();
    const candidatesOf = (pod: PlacementPod): Load[] =>
      candidates.getOrInsertComputed(keyOf(pod, pod.requests), () => {
        const blockers = blockersOf(pod, nodes);
        return open.filter((load) => !blockers[load.at] && hasResources(pod, load));
      });
    return { podsOn, candidatesOf };
  });
}

function fits(pod: PlacementPod, load: Load): boolean {
  return load.node.name !== pod.node && hasResources(pod, load) && !conflictOf(pod, load.pods);
}

function copyOf({ node, pods, used }: Load): Load {
  return { node, pods: [...pods], used: new Map(used) };
}

/** Returns a function that begins a series of reservations on the schedulable nodes. */
export function findFreeRoom(placement: Placement): () => ReserveRoom {
  return () => {
    const planned = new Map<Load, Load>();
    return (pod) => {
      const found = roomOf(placement).candidatesOf(pod)
        .find((load) => fits(pod, planned.get(load) ?? load));
      if (found === undefined) return false;
      add(planned.getOrInsertComputed(found, copyOf), pod);
      return true;
    };
  };
}

/**
 * The pods that a drain of a node would evict, and that no other ready and uncordoned node has room
 * for. Each placed pod takes its room from the next ones; the most constrained go first.
 */
export function strandedByDrain(placement: Placement, drained: string): PlacementPod[] {
  const { podsOn, candidatesOf } = roomOf(placement);
  const evicted = podsOn(drained).filter(isEvictedByDrain);
  const leaving = evicted.map((pod) => {
    // The other pods cannot use up more choices than these.
    const choices = candidatesOf(pod).values().filter((load) => fits(pod, load))
      .take(evicted.length);
    return { pod, choices: [...choices].length };
  }).sort((left, right) =>
    left.choices - right.choices ||
    (right.pod.requests.memory ?? 0) - (left.pod.requests.memory ?? 0)
  );
  const reserve = findFreeRoom(placement)();
  return leaving.map(({ pod }) => pod).filter((pod) => !reserve(pod));
}
