// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads whether and where the CoreDNS replicas of a cluster run. @module */

import { asText, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { readListedPod } from "../../adapters/kubernetes/listed_pod.ts";
import { blockerOf } from "../../adapters/kubernetes/placement.ts";
import {
  occupiesNode,
  type PlacementPod,
  readPlacementNode,
  readPlacementPod,
} from "../../adapters/kubernetes/placement_objects.ts";
import { codeOf } from "../../lib/base/errors.ts";

const PODS = "/api/v1/namespaces/kube-system/pods?labelSelector=k8s-app%3Dkube-dns";
const DEPLOYMENTS =
  "/apis/apps/v1/namespaces/kube-system/deployments?labelSelector=k8s-app%3Dkube-dns";

/** The placement of the replicas. */
export type DnsPlacement =
  /** `nothingToMove`: fewer than two replicas have a node, or no other node can run one. */
  | { readonly kind: "unknown" | "spread" | "nothingToMove" }
  /** `pod` is the replica to move: one that is not ready, or else the last by name. */
  | { readonly kind: "shared"; readonly pod: PlacementPod };

/** @param knownNode Other nodes than this one are known to fit, which spares a long list of Nodes. */
export async function readDnsPlacement(
  list: (path: string) => Promise<readonly Tree[]>,
  knownNode?: string,
): Promise<DnsPlacement> {
  try {
    const pods = (await list(PODS)).map(readPlacementPod)
      .filter((pod) => occupiesNode(pod) && pod.owners.includes("ReplicaSet") && pod.node !== "");
    const pod = pods.find(({ isReady }) => !isReady) ?? pods.at(-1);
    if (pod === undefined || pods.length === 1) return { kind: "nothingToMove" };
    if (pods.some(({ node }) => node !== pod.node)) return { kind: "spread" };
    const canMove = pod.node === knownNode ||
      (await list("/api/v1/nodes")).some((node) => canTake(node, pod));
    return canMove ? { kind: "shared", pod } : { kind: "nothingToMove" };
  } catch (error) {
    // Other controllers report an API that does not answer.
    if (codeOf(error) === undefined) throw error;
    return { kind: "unknown" };
  }
}

/** The state of a CoreDNS pod if none is ready, and otherwise empty; absent if the API does not answer. */
export async function readDnsOutage(
  list: (path: string) => Promise<readonly Tree[]>,
): Promise<string | undefined> {
  try {
    const pods = (await list(PODS)).map(readListedPod).filter(occupiesNode);
    const [pod] = pods;
    if (pods.some(({ isReady }) => isReady)) return "";
    if (pod === undefined) {
      // A cluster may run without CoreDNS.
      const isWanted = (await list(DEPLOYMENTS))
        .some((each) => valueAt(each, "spec", "replicas") !== 0);
      return isWanted ? "its Deployment has no pod" : "";
    }
    const state = pod.node === "" ? "Pending" : "its readiness probe has not passed";
    return `${pod.name}: ${pod.error || state}`;
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
  }
}

/** Passing taints count too: a node that has just become ready still has one. */
function canTake(object: Tree, pod: PlacementPod): boolean {
  const taints = asTrees(valueAt(object, "spec", "taints")).map(({ key, value, effect }) => (
    { key: asText(key), value: asText(value), effect: asText(effect) }
  ));
  const node = { ...readPlacementNode(object), taints };
  const isOpen = node.isReady && !node.isUnschedulable;
  return node.name !== pod.node && isOpen && blockerOf(pod, node, []) === undefined;
}
