// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Predicts whether the scheduler can put a pod on a node.
 *
 * It evaluates taints, node selectors and affinity, volumes that are bound to nodes, requests, host
 * ports, and anti-affinity between the pods of one node. Any other constraint counts as met, so a
 * blocker is certain, and a fit is certain only without `hasUnknownConstraints`.
 *
 * @module
 */

import { matchesNodeTerm, matchesSelector, type Tree } from "./objects.ts";
import type { PlacementNode, PlacementPod, Taint } from "./placement_objects.ts";

/** Why a pod cannot be scheduled on a node. */
export interface Blocker {
  readonly kind: "taint" | "selector" | "volume" | "resources" | "hostPort" | "antiAffinity";
  /** Such as `untolerated taint dedicated:NoSchedule`. It has no value of a label or a taint. */
  readonly message: string;
}

/** The first reason why a pod does not fit on a node beside `others`. Ignores a cordon. */
export function blockerOf(
  pod: PlacementPod,
  node: PlacementNode,
  others: readonly PlacementPod[],
): Blocker | undefined {
  return nodeBlockerOf(pod, node) ?? shortageOf(pod, node, (name) => usageOf(others, name)) ??
    conflictOf(pod, others);
}

function usageOf(pods: readonly PlacementPod[], resource: string): number {
  return pods.reduce((sum, { requests }) => sum + (requests[resource] ?? 0), 0);
}

/** The blockers that depend on no other pod, and on no resource. */
export function nodeBlockerOf(
  pod: Pick<PlacementPod, "tolerations" | "selectors" | "volumes">,
  node: PlacementNode,
): Blocker | undefined {
  const taint = node.taints.find((each) =>
    each.effect !== "PreferNoSchedule" && !pod.tolerations.some((own) => tolerates(own, each))
  );
  if (taint) return { kind: "taint", message: `untolerated taint ${taint.key}:${taint.effect}` };
  const isMet = (terms: readonly Tree[]): boolean =>
    terms.some((term) => comparesNumbers(term) || matchesNodeTerm(term, node));
  if (!pod.selectors.every(isMet)) {
    return { kind: "selector", message: "node selector or affinity does not match" };
  }
  return pod.volumes.every(isMet)
    ? undefined
    : { kind: "volume", message: "a volume's node affinity does not match" };
}

/** The first resource of which the node has too little left. */
export function shortageOf(
  { requests }: Pick<PlacementPod, "requests">,
  { allocatable }: PlacementNode,
  usedOf: (resource: string) => number,
): Blocker | undefined {
  for (const name in requests) {
    const amount = requests[name] ?? 0;
    if (amount <= 0 || usedOf(name) + amount <= (allocatable[name] ?? 0)) continue;
    const message = name === "pods" ? "too many pods" : `insufficient ${name}`;
    return Object.keys(allocatable).length > 0 ? { kind: "resources", message } : undefined;
  }
  return undefined;
}

/** A host port or an anti-affinity that keeps a pod from the node of `others`. */
export function conflictOf(
  pod: PlacementPod,
  others: readonly PlacementPod[],
): Blocker | undefined {
  const taken = pod.hostPorts.find(({ address, port }) =>
    others.some(({ hostPorts }) =>
      hostPorts.some((each) =>
        each.port === port && (!address || !each.address || each.address === address)
      )
    )
  );
  if (taken) return { kind: "hostPort", message: `host port ${taken.port} is in use` };
  return others.some((other) => avoids(pod, other) || avoids(other, pod))
    ? { kind: "antiAffinity", message: "pod anti-affinity" }
    : undefined;
}

function tolerates({ key, operator, value = "", effect }: Tree, taint: Taint): boolean {
  return (!effect || effect === taint.effect) && (!key || key === taint.key) &&
    (operator && operator !== "Equal" ? true : value === taint.value);
}

function comparesNumbers({ matchExpressions }: Tree): boolean {
  return Array.isArray(matchExpressions) &&
    matchExpressions.some((each) => each?.operator === "Gt" || each?.operator === "Lt");
}

function avoids(pod: PlacementPod, other: PlacementPod): boolean {
  return pod.avoids.length > 0 && pod.namespace === other.namespace &&
    pod.avoids.some((selector) => matchesSelector(selector, other.labels));
}
