// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The subset of the Kubernetes API that an emulated control plane serves: version, health, nodes,
 * leases, pods, events and simple objects.
 *
 * As on Talos, anonymous access is off: every request needs a client certificate from the cluster's
 * CA. Only `system:masters` may access nodes and pods.
 *
 * @module
 */

import { asTree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { parseRelease } from "../../lib/lang/version.ts";
import { annotationError } from "./annotations.ts";
import { listOrWatch } from "./collection.ts";
import { answerLeases } from "./leases.ts";
import type { NodeRecord, NodeTable } from "./node_table.ts";
import { renderLease, renderNode, renderNodeTable, renderStaticPods } from "./node_object.ts";
import { answerObjects, apiGroups, ObjectTable, resourcesOf } from "./objects.ts";
import { answerPods, listPodBudgets } from "./pods.ts";
import {
  failure,
  json,
  type KubernetesReply,
  type KubernetesRequest,
  notAllowed,
  notFound,
  parseJson,
} from "./messages.ts";
import { readTaints } from "./node_apply.ts";
import { withoutRoleTaint } from "./node_specs.ts";
import { answerServiceProxy } from "./services.ts";
import type { PodTable } from "./pod_table.ts";
import { renderPod } from "./pod_object.ts";

/** The data that the handler serves. */
export interface KubernetesState {
  readonly nodes: NodeTable;
  readonly pods: PodTable;
  readonly objects?: ObjectTable;
  /** The `ca.crt` of new pods. Talos gives the controller manager only the issuing CA. */
  readonly podCa?: string;
  /** Whether etcd answers. */
  isHealthy(): boolean;
  /** Since when etcd has an alarm; it then stores nothing, but still deletes. */
  refusesWritesSinceMs?(): number | undefined;
  /** The Kubernetes version, with the `v` prefix. */
  readonly version: string;
  /** How often kubelets renew their Leases; continuously when absent. */
  readonly leaseIntervalMs?: number;
  nowMs(): number;
}

/** Paths that every authenticated user may read. */
const PUBLIC = /^\/(?:version|api|api\/v1|apis|healthz|(?:livez|readyz)(?:\/[a-z0-9-]+)?)\/?$/;

const NODE_LEASE = /^\/apis\/coordination\.k8s\.io\/v1\/namespaces\/kube-node-lease\/leases\/(.+)$/;

/** Answers one request. */
export function answerKubernetes(
  request: KubernetesRequest,
  state: KubernetesState,
): KubernetesReply {
  const { method, path, query, user } = request;
  if (user === undefined) return failure(401, "Unauthorized", "Unauthorized");
  if (method === "POST" && path === "/apis/authentication.k8s.io/v1/selfsubjectreviews") {
    const status = { userInfo: { username: user.name, groups: user.groups } };
    return json(201, { kind: "SelfSubjectReview", apiVersion: "authentication.k8s.io/v1", status });
  }
  const isPublic = method === "GET" && PUBLIC.test(path);
  if (!isPublic && !user.groups.includes("system:masters")) {
    return failure(
      403,
      "Forbidden",
      `User "${user.name}" cannot ${method.toLowerCase()} path "${path}"`,
    );
  }
  if (/^\/(?:healthz|livez|readyz)/.test(path)) return health(path, state);
  if (method === "GET" && path === "/version") return json(200, versionOf(state.version));
  if (!state.isHealthy()) return failure(500, "InternalError", "etcdserver: no leader");
  const fullSinceMs = state.refusesWritesSinceMs?.();
  if (
    fullSinceMs !== undefined && ["POST", "PUT", "PATCH"].includes(method) && !query.has("dryRun")
  ) {
    return failure(500, "InternalError", "etcdserver: mvcc: database space exceeded");
  }
  const ofWorkloads = state.pods.jobs.answer(request) ??
    state.pods.bare.answer(request, state.objects) ??
    (state.objects && answerServiceProxy(request, state.objects));
  if (ofWorkloads !== undefined) return ofWorkloads;
  if (method === "GET" && path === "/api") {
    return json(200, { kind: "APIVersions", versions: ["v1"] });
  }
  if (method === "GET" && path === "/apis") {
    const groups = state.objects === undefined ? [] : apiGroups();
    return json(200, { kind: "APIGroupList", apiVersion: "v1", groups });
  }
  if (method === "GET" && path === "/apis/storage.k8s.io/v1/volumeattachments") {
    // Emulated pods have no volumes.
    return json(200, { kind: "VolumeAttachmentList", apiVersion: "storage.k8s.io/v1", items: [] });
  }
  if (method === "GET" && path === "/apis/policy/v1/poddisruptionbudgets") {
    return listPodBudgets(state.pods);
  }
  if (method === "GET" && path.endsWith("/configmaps/kube-root-ca.crt")) {
    return json(200, { kind: "ConfigMap", apiVersion: "v1", data: { "ca.crt": state.podCa } });
  }
  const leased = state.nodes.find(NODE_LEASE.exec(path)?.[1] ?? "");
  if (method === "GET" && leased !== undefined) {
    return json(200, renderLease(leased, fullSinceMs ?? state.nowMs(), state.leaseIntervalMs ?? 1));
  }
  const selected = answerMirrorPods(request, state.nodes) ?? answerDnsPods(request, state.pods) ??
    (state.objects && answerLeases(request, state.objects));
  if (selected !== undefined) return selected;
  if (query.get("labelSelector")) {
    return failure(400, "BadRequest", "the emulated API has no label selectors");
  }
  if (method === "GET" && path === "/api/v1") return json(200, RESOURCES);
  if (/^\/api\/v1(?:\/namespaces\/[^/]+)?\/(?:pods(?:\/|$)|events$)/.test(path)) {
    return answerPods(request, state.pods, state.nowMs);
  }
  const match = /^\/api\/v1\/nodes(?:\/([a-z0-9.-]+))?\/?$/.exec(path);
  if (match === null) return (state.objects && answerObjects(request, state.objects)) ?? notFound();
  return match[1] === undefined
    ? nodeCollection(request, state)
    : oneNode(match[1], request, state);
}

/** Answers a request for the control plane's mirror pods; `undefined` for any other request. */
function answerMirrorPods(
  request: KubernetesRequest,
  nodes: NodeTable,
): KubernetesReply | undefined {
  const { method, path, query } = request;
  const [isPods, name] = /^\/api\/v1\/namespaces\/kube-system\/pods(?:\/([^/]+))?$/.exec(path) ??
    [];
  if (isPods === undefined) return undefined;
  const node = /^spec\.nodeName=(.*)$/.exec(query.get("fieldSelector") ?? "")?.[1];
  const list = () =>
    nodes.list().filter(({ spec }) => spec.name === (node ?? spec.name)).flatMap(renderStaticPods);
  if (name !== undefined) {
    const pod = list().find(({ metadata }) => metadata.name === name);
    return method === "GET" && pod !== undefined ? json(200, pod) : undefined;
  }
  if (query.get("labelSelector") !== "tier=control-plane") return undefined;
  return listOrWatch(request, "Pod", list, (listener) => nodes.subscribe(listener));
}

/** Answers a request for the pods of CoreDNS; `undefined` for any other request. */
function answerDnsPods(request: KubernetesRequest, pods: PodTable): KubernetesReply | undefined {
  const isForDns = request.path === "/api/v1/namespaces/kube-system/pods" &&
    request.query.get("labelSelector") === "k8s-app=kube-dns";
  if (!isForDns) return undefined;
  const list = () => pods.list().filter(({ workload }) => workload === "coredns").map(renderPod);
  return listOrWatch(request, "Pod", list, (listener) => pods.changed.subscribe(listener));
}

const RESOURCES = {
  kind: "APIResourceList",
  groupVersion: "v1",
  resources: [
    ...resourcesOf("/api/v1"),
    {
      name: "nodes",
      singularName: "node",
      namespaced: false,
      kind: "Node",
      verbs: ["delete", "get", "list", "patch", "watch"],
      shortNames: ["no"],
    },
    {
      name: "pods",
      singularName: "pod",
      namespaced: true,
      kind: "Pod",
      verbs: ["get", "list"],
      shortNames: ["po"],
    },
    { name: "events", singularName: "event", namespaced: true, kind: "Event", verbs: ["list"] },
    {
      name: "pods/eviction",
      singularName: "",
      namespaced: true,
      group: "policy",
      version: "v1",
      kind: "Eviction",
      verbs: ["create"],
    },
  ],
};

function health(path: string, state: KubernetesState): KubernetesReply {
  // Without etcd, the API server is live but not ready.
  const isGood = state.isHealthy() || path.startsWith("/livez");
  return {
    status: isGood ? 200 : 500,
    contentType: "text/plain; charset=utf-8",
    body: isGood ? "ok" : `[-]etcd failed: reason withheld\n${path.slice(1)} check failed\n`,
  };
}

function nodeCollection(request: KubernetesRequest, state: KubernetesState): KubernetesReply {
  if (request.method !== "GET") {
    return notAllowed();
  }
  if (/^(?:1|true)$/.test(request.query.get("watch") ?? "")) return watchNodes(request, state);
  if (request.wantsTable) {
    const { nodes } = state;
    return json(200, renderNodeTable(nodes.list(), state.nowMs(), nodes.resourceVersion));
  }
  return json(200, {
    kind: "NodeList",
    apiVersion: "v1",
    metadata: { resourceVersion: String(state.nodes.resourceVersion) },
    items: state.nodes.list().map((node) => renderNode(node, state.nowMs())),
  });
}

function watchNodes(
  request: KubernetesRequest,
  { nodes, nowMs }: KubernetesState,
): KubernetesReply {
  const from = Number(request.query.get("resourceVersion") ?? "0");
  let unsubscribe = (): void => {};
  const line = (type: string, node: NodeRecord): string =>
    JSON.stringify({ type, object: show(node, request, nowMs()) }) + "\n";
  const body = new ReadableStream<string>({
    start: (controller) => {
      // No history is kept, so nodes that changed after that version are sent in their current
      // state.
      for (const node of nodes.list()) {
        if (node.resourceVersion > from) controller.enqueue(line("ADDED", node));
      }
      unsubscribe = nodes.subscribe(({ type, node }) => controller.enqueue(line(type, node)));
    },
    cancel: () => unsubscribe(),
  });
  return { status: 200, contentType: "application/json", body };
}

function show(node: NodeRecord, { wantsTable }: KubernetesRequest, nowMs: number): unknown {
  return wantsTable
    ? renderNodeTable([node], nowMs, node.resourceVersion)
    : renderNode(node, nowMs);
}

function oneNode(
  name: string,
  request: KubernetesRequest,
  { nodes, nowMs }: KubernetesState,
): KubernetesReply {
  const node = nodes.find(name);
  if (node === undefined) return failure(404, "NotFound", `nodes "${name}" not found`);
  switch (request.method) {
    case "GET":
      return json(200, show(node, request, nowMs()));
    case "DELETE":
      nodes.remove(name);
      return json(200, {
        kind: "Status",
        apiVersion: "v1",
        metadata: {},
        status: "Success",
        details: { name, kind: "nodes", uid: node.uid },
      });
    case "PATCH":
      return patchNode(node, request.body, nodes, nowMs());
    default:
      return notAllowed();
  }
}

/** Applies a merge patch to a node. */
function patchNode(
  node: NodeRecord,
  body: string,
  nodes: NodeTable,
  nowMs: number,
): KubernetesReply {
  const patch = parseJson(body);
  if (patch === undefined) return failure(400, "BadRequest", "the patch is not JSON");
  const { resourceVersion, labels, annotations } = asTree(valueAt(patch, "metadata"));
  const { unschedulable, taints } = asTree(valueAt(patch, "spec"));
  if ([labels, annotations, taints, unschedulable].every((field) => field === undefined)) {
    return failure(
      422,
      "Invalid",
      "only labels, annotations, taints and spec.unschedulable can be patched here",
    );
  }
  if (resourceVersion !== undefined && resourceVersion !== String(node.resourceVersion)) {
    return failure(409, "Conflict", "the object has been modified");
  }
  const invalid = annotationError(annotations);
  if (invalid !== undefined) return invalid;
  const patched = nodes.edit(node.spec.name, {
    ...annotations !== undefined && { annotations: mergeTexts(node.annotations, annotations) },
    ...unschedulable !== undefined && { unschedulable: unschedulable === true },
    metadata: {
      ...node.metadata,
      labels: mergeTexts(node.metadata.labels, labels),
      ...taints !== undefined && { taints: withoutRoleTaint(readTaints(asTree(patch))) },
    },
  });
  return json(200, renderNode(patched ?? node, nowMs));
}

/** In a merge patch, `null` removes a key. */
function mergeTexts(present: unknown, patch: unknown): Record<string, string> {
  return Object.fromEntries(
    Object.entries({ ...asTree(present), ...asTree(patch) })
      .flatMap(([key, value]) => typeof value === "string" ? [[key, value] as const] : []),
  );
}

function versionOf(version: string): unknown {
  const { major, minor } = parseRelease(version) ?? { major: "", minor: "" };
  return {
    major: String(major),
    minor: String(minor),
    gitVersion: version,
    platform: "linux/amd64",
    goVersion: "go1.25.0",
  };
}
