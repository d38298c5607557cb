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

import { isEvictedByDrain, matchesNodeTerm, matchesSelector, type Tree } from "./objects.ts";
import type { Placement, PlacementNode, PlacementPod, Taint } from "./placement_objects.ts";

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
  const taint = node.taints.find((each) =>
    each.effect !== "PreferNoSchedule" && !pod.tolerations.some((own) => tolerates(own, each))
  );
  if (taint) return { kind: "taint", message: `untolerated taint ${taint.key}:${taint.effect}` };
  const isMet = (terms: readonly Tree[]): boolean =>
    terms.some((term) => comparesNumbers(term) || matchesNodeTerm(term, node));
  if (!pod.selectors.every(isMet)) {
    return { kind: "selector", message: "node selector or affinity does not match" };
  }
  if (!pod.volumes.every(isMet)) {
    return { kind: "volume", message: "a volume's node affinity does not match" };
  }
  const isReported = Object.keys(node.allocatable).length > 0;
  for (const [name, amount] of isReported ? Object.entries(pod.requests) : []) {
    const used = others.reduce((sum, { requests }) => sum + (requests[name] ?? 0), 0);
    if (amount > 0 && used + amount > (node.allocatable[name] ?? 0)) {
      const message = name === "pods" ? "too many pods" : `insufficient ${name}`;
      return { kind: "resources", message };
    }
  }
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

/**
 * The pods that a drain of a node would evict, and that no other ready and uncordoned node has room
 * for. Each placed pod takes its room from the next ones; the most constrained go first.
 */
export function strandedByDrain({ nodes, pods }: Placement, drained: string): PlacementPod[] {
  const byNode = Map.groupBy(pods, ({ node }) => node);
  const open = nodes.filter(({ name, isReady, isUnschedulable }) =>
    name !== drained && isReady && !isUnschedulable
  );
  const leaving = (byNode.get(drained) ?? []).filter(isEvictedByDrain).map((pod) => ({
    pod,
    choices: open.filter((node) => !blockerOf(pod, node, byNode.get(node.name) ?? [])),
  })).sort((left, right) =>
    left.choices.length - right.choices.length ||
    (right.pod.requests.memory ?? 0) - (left.pod.requests.memory ?? 0)
  );
  const stranded: PlacementPod[] = [];
  for (const { pod, choices } of leaving) {
    const node = choices.find((each) => !blockerOf(pod, each, byNode.get(each.name) ?? []));
    if (node === undefined) stranded.push(pod);
    else byNode.set(node.name, [...byNode.get(node.name) ?? [], pod]);
  }
  return stranded;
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
  return pod.namespace === other.namespace &&
    pod.avoids.some((selector) => matchesSelector(selector, other.labels));
}
