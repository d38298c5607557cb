// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what the Kubernetes API knows about one node, for the health gate. @module */

import { formatError } from "../../lib/base/errors.ts";
import { type FindObject, type NodeWorkloads, readNodeWorkloads } from "./node_workloads.ts";
import type { CallOptions, KubernetesCaller } from "./caller.ts";
import { asText, asTree, asTrees, parseTree, readNode, type Tree, valueAt } from "./objects.ts";
import { assertSuccess } from "./api_errors.ts";
import type { KubernetesTarget } from "./target.ts";

/** The API's copy of a static pod. The kubelet replaces it after the previous pod has stopped. */
export interface MirrorPod {
  readonly image: string;
  readonly annotations: Readonly<Record<string, unknown>>;
  readonly isReady: boolean;
  /** Changes whenever the pod is replaced or its container restarts. */
  readonly instance: string;
}

/** A node, its heartbeat and its mirror pods. */
export interface NodeEvidence {
  /** The status of the Ready condition: `True`, `False` or `Unknown`. Empty without a Node. */
  readonly ready: string;
  /** Why the node is not ready. */
  readonly reason: string;
  /** When the Ready condition last changed its status. */
  readonly transitionTime?: string;
  /** The last renewal of the node's Lease, by the machine's clock. Empty without a Lease. */
  readonly renewTime: string;
  /** The mirror pods, by component name. */
  readonly pods: Readonly<Record<string, MirrorPod | undefined>>;
  /** Absent without a Node, and unless it was asked for. A string is a call's error. */
  readonly workloads?: NodeWorkloads | string | undefined;
}

/** What to read of a node. */
export interface NodeQuery {
  readonly node: string;
  /** The control plane components. */
  readonly pods: readonly string[];
  /** Asks for the workloads, and names the DaemonSets that should have a ready pod. */
  readonly daemonSets?: readonly string[] | undefined;
  /** The other workloads that should be ready. */
  readonly applications?: readonly string[] | undefined;
}

/** Reads a node and the mirror pods of the named components. */
export async function readNodeEvidence(
  caller: KubernetesCaller,
  target: KubernetesTarget,
  { node, pods, daemonSets, applications }: NodeQuery,
  options?: CallOptions,
): Promise<NodeEvidence> {
  const read: FindObject = async (path) => {
    const reply = await caller.call(target, { method: "GET", target: path }, options);
    if (reply.status === 404) return undefined;
    assertSuccess(`read ${path}`, target, reply);
    return parseTree(reply.text);
  };
  const find = (collection: string, name: string) =>
    read(`${collection}/${encodeURIComponent(name)}`);
  // Sequential, so that the calls share a connection and an unreachable API costs one timeout.
  const object = await find("/api/v1/nodes", node);
  const lease = await find("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", node);
  const mirrors: Record<string, MirrorPod | undefined> = {};
  for (const name of pods) {
    const pod = await find("/api/v1/namespaces/kube-system/pods", `${name}-${node}`);
    mirrors[name] = pod && readMirrorPod(pod);
  }
  return {
    ready: object === undefined ? "" : readyStatusOf(object) || "Unknown",
    reason: object === undefined ? "" : readNode(object).reason,
    transitionTime: asText(object && readyConditionOf(object)?.lastTransitionTime),
    renewTime: asText(valueAt(lease, "spec", "renewTime")),
    pods: mirrors,
    workloads: object && daemonSets &&
      await readNodeWorkloads(read, object, daemonSets, applications).catch(formatError),
  };
}

function readMirrorPod(pod: Tree): MirrorPod {
  const metadata = asTree(pod.metadata);
  const [container] = asTrees(valueAt(pod, "spec", "containers"));
  const [status] = asTrees(valueAt(pod, "status", "containerStatuses"));
  return {
    image: asText(container?.image),
    annotations: asTree(metadata.annotations),
    isReady: readyStatusOf(pod) === "True",
    instance: JSON.stringify([metadata.uid, status?.restartCount]),
  };
}

function readyStatusOf(object: Tree): string {
  return asText(readyConditionOf(object)?.status);
}

function readyConditionOf(object: Tree): Tree | undefined {
  return asTrees(valueAt(object, "status", "conditions")).find(({ type }) => type === "Ready");
}
