// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Kubernetes API calls that the server makes in managed clusters: health, nodes, pods and
 * evictions.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import {
  type CallOptions,
  type KubernetesCaller,
  type KubernetesReply,
  SLOW_CALL_MS,
} from "./caller.ts";
import type { ListCalls } from "./collections.ts";
import { createExec } from "./exec.ts";
import { type NetworkProbeCalls, networkProbeCalls } from "./network_probe.ts";
import { type CaRotationCalls, caRotationCalls } from "./ca_rotation.ts";
import { type JobCalls, jobCalls, type JobValidation } from "./jobs.ts";
import { type NodeEvidence, type NodeQuery, readNodeEvidence } from "./node_evidence.ts";
import { type ProbePodCalls, probePodCalls } from "./probe_pod.ts";
import { type NodeMetadataCalls, nodeMetadataCalls } from "./node_metadata.ts";
import {
  asQuery,
  listObjects,
  listPages,
  type ObjectEvent,
  readPage,
  watchObjects,
  type WatchOptions,
} from "./watch.ts";
import {
  asText,
  asTree,
  asTrees,
  isEvictedByDrain,
  type KubernetesNode,
  type KubernetesPod,
  parseTree,
  readNode,
  readPod,
  type Tree,
} from "./objects.ts";
import { assertSuccess, failureOf, MAX_REASON } from "./api_errors.ts";
import { type ServiceProxyCalls, serviceProxyCalls } from "./service_proxy.ts";
import type { KubernetesTarget } from "./target.ts";

/** The result of a `/readyz` request. */
export interface KubernetesHealth {
  readonly isReady: boolean;
  /** Why the API is not ready. Empty if it is ready. */
  readonly reason: string;
  /** No API server answered. */
  readonly isUnanswered?: boolean;
}

/** The result of an eviction. */
export type Eviction =
  /** The pod is terminating or already deleted. */
  | { readonly kind: "evicted" }
  /** The eviction was refused. A retry may succeed. */
  | {
    readonly kind: "blocked";
    /** The PodDisruptionBudget that blocks the eviction; empty for any other refusal. */
    readonly budget: string;
    readonly reason: string;
    /** The delay before a retry. */
    readonly retryAfterMs: number;
  };

/** With `ignoresBudgets` the pod is deleted, with its grace period. */
export type EvictOptions = CallOptions & { readonly ignoresBudgets?: boolean };

/** All methods except `health` throw a `CodedError`, with `unavailable` on a timeout. */
export interface KubernetesApi
  extends
    CaRotationCalls,
    JobCalls,
    ListCalls,
    JobValidation,
    NetworkProbeCalls,
    NodeMetadataCalls,
    ProbePodCalls,
    ServiceProxyCalls {
  /** Checks whether the API is ready. An API that hangs is reported as not ready within seconds. */
  health(target: KubernetesTarget, options?: CallOptions): Promise<KubernetesHealth>;
  /**
   * A node, its Lease, and the mirror pods of the named control plane components. With `maxAgeMs`,
   * `NodeWatches` may repeat an earlier answer.
   */
  readNodeEvidence(
    target: KubernetesTarget,
    query: NodeQuery,
    options?: CallOptions & {
      readonly maxAgeMs?: number;
      /** Called when a watch reports that the answer is outdated. */
      readonly onChange?: (() => void) | undefined;
    },
  ): Promise<NodeEvidence>;
  /** With a name, only that Node is transferred, and with a limit only the first ones. */
  listNodes(
    target: KubernetesTarget,
    options?: CallOptions & { readonly name?: string; readonly limit?: number },
  ): Promise<readonly KubernetesNode[]>;
  /** The object at a path; absent if it does not exist. */
  find(target: KubernetesTarget, path: string, options?: CallOptions): Promise<Tree | undefined>;
  /**
   * Yields all objects at a path that ends in `?` or `&`, then each change, until the signal
   * aborts.
   */
  watch(
    target: KubernetesTarget,
    path: string,
    options: WatchOptions,
  ): AsyncIterable<ObjectEvent>;
  /** Cordons or uncordons a node. Throws `notFound`. */
  setUnschedulable(
    target: KubernetesTarget,
    node: string,
    isUnschedulable: boolean,
    options?: CallOptions,
  ): Promise<void>;
  /** All pods on a node. {@linkcode isEvictedByDrain} selects those that a drain evicts. */
  listPods(
    target: KubernetesTarget,
    node: string,
    options?: CallOptions,
  ): Promise<readonly KubernetesPod[]>;
  /** The pods on a node that a drain evicts. */
  listLeavingPods(
    target: KubernetesTarget,
    node: string,
    options?: CallOptions,
  ): Promise<readonly KubernetesPod[]>;
  /** Evicts a pod. Any refusal is `blocked`; it throws only when no API server answers. */
  evict(target: KubernetesTarget, pod: KubernetesPod, options?: EvictOptions): Promise<Eviction>;
  /** Deletes a node. Returns false if it did not exist. */
  deleteNode(target: KubernetesTarget, node: string, options?: CallOptions): Promise<boolean>;
}

/** The retry delay for a blocked eviction, if the API server suggests none. */
const EVICT_AGAIN_MS = 5_000;

/** Creates the API client. */
export function createKubernetesApi(caller: KubernetesCaller, clock: Clock): KubernetesApi {
  return {
    health: (target, options) => checkReadiness(caller, target, options),
    readNodeEvidence: (target, query, options) => readNodeEvidence(caller, target, query, options),
    listNodes: async (target, { name, limit, ...options } = {}) => {
      const query = name ? `?fieldSelector=${encodeURIComponent(`metadata.name=${name}`)}` : "";
      const nodes = { path: `/api/v1/nodes${query}`, read: readNode };
      if (limit === undefined) return await listPages(caller, target, nodes, options);
      const page = await readPage(caller, target, asQuery(nodes.path), "", { ...options, limit });
      return page.objects.map(readNode);
    },
    list: async (target, path, options) =>
      (await listObjects(caller, target, asQuery(path), options))
        .objects,
    find: async (target, path, options) => {
      const reply = await caller.call(target, { method: "GET", target: path }, options);
      if (reply.status === 404) return undefined;
      assertSuccess(`read ${path}`, target, reply);
      return parseTree(reply.text);
    },
    watch: (target, path, options) => watchObjects(caller, target, path, { clock, ...options }),
    setUnschedulable: async (target, node, isUnschedulable, options) => {
      const reply = await caller.call(target, {
        method: "PATCH",
        target: `/api/v1/nodes/${encodeURIComponent(node)}`,
        headers: { "content-type": "application/merge-patch+json" },
        body: JSON.stringify({ spec: { unschedulable: isUnschedulable } }),
      }, options);
      assertSuccess(`change node "${node}"`, target, reply);
    },
    listPods: (target, node, options) => listPods(caller, target, node, options),
    listLeavingPods: async (target, node, options) =>
      (await listPods(caller, target, node, options)).filter(isEvictedByDrain),
    ...caRotationCalls(caller),
    ...jobCalls(caller),
    ...nodeMetadataCalls(caller),
    ...probePodCalls(caller),
    ...serviceProxyCalls(caller),
    ...networkProbeCalls(caller, createExec(caller)),
    evict: (target, pod, options) => evict(caller, target, pod, options),
    deleteNode: async (target, node, options) => {
      const path = `/api/v1/nodes/${encodeURIComponent(node)}`;
      const reply = await caller.call(target, { method: "DELETE", target: path }, options);
      if (reply.status === 404) return false;
      assertSuccess(`delete node "${node}"`, target, reply);
      return true;
    },
  };
}

async function checkReadiness(
  caller: KubernetesCaller,
  target: KubernetesTarget,
  options?: CallOptions,
): Promise<KubernetesHealth> {
  let reply: KubernetesReply;
  try {
    reply = await caller.call(target, { method: "GET", target: "/readyz" }, options);
  } catch (error) {
    if (codeOf(error) === "cancelled") throw error;
    return { isReady: false, reason: formatError(error), isUnanswered: true };
  }
  if (reply.status === 200) return { isReady: true, reason: "" };
  // The response has one line per check; failed checks start with "[-]".
  const failed = [...reply.text.matchAll(/^\[-\](\S+)/gm)].map(([, name]) => name);
  return {
    isReady: false,
    reason: failed.length > 0 ? `failed readiness checks: ${failed.join(", ")}` : failureOf(reply),
  };
}

async function listPods(
  caller: KubernetesCaller,
  target: KubernetesTarget,
  node: string,
  options?: CallOptions,
): Promise<readonly KubernetesPod[]> {
  const selector = encodeURIComponent(`spec.nodeName=${node}`);
  const path = `/api/v1/pods?fieldSelector=${selector}&`;
  return (await listObjects(caller, target, path, options)).objects.map(readPod);
}

async function evict(
  caller: KubernetesCaller,
  target: KubernetesTarget,
  { namespace, name, uid }: KubernetesPod,
  { ignoresBudgets, ...options }: EvictOptions = {},
): Promise<Eviction> {
  const path = `/api/v1/namespaces/${encodeURIComponent(namespace)}/pods/${
    encodeURIComponent(name)
  }`;
  // Do not evict a replacement pod that has the same name.
  const deleteOptions = { preconditions: { uid } };
  const eviction = {
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { namespace, name },
    deleteOptions,
  };
  const reply = await caller.call(target, {
    method: ignoresBudgets ? "DELETE" : "POST",
    target: ignoresBudgets ? path : `${path}/eviction`,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(
      ignoresBudgets ? { apiVersion: "v1", kind: "DeleteOptions", ...deleteOptions } : eviction,
    ),
  }, { timeoutMs: SLOW_CALL_MS, ...options });
  const isAccepted = reply.status >= 200 && reply.status < 300;
  if (isAccepted || reply.status === 404 || reply.status === 409) return { kind: "evicted" };
  // Besides 429: 500 for a pod under two budgets, 403 in a terminating namespace, and any status
  // from an admission webhook. Each concerns this pod only.
  const details = asTree(parseTree(reply.text).details);
  const cause = asTrees(details.causes).find(({ reason }) => reason === "DisruptionBudget");
  const words = asText(cause?.message).slice(0, MAX_REASON);
  const seconds = typeof details.retryAfterSeconds === "number" ? details.retryAfterSeconds : 0;
  return {
    kind: "blocked",
    budget: /^The disruption budget (\S+) /.exec(words)?.[1] ?? "",
    reason: words || failureOf(reply),
    retryAfterMs: seconds > 0 ? seconds * 1_000 : EVICT_AGAIN_MS,
  };
}
