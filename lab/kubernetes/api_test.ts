// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { answerKubernetes } from "./api.ts";
import type { KubernetesReply, KubernetesUser } from "./messages.ts";
import { NodeTable } from "./node_table.ts";
import { ObjectTable } from "./objects.ts";
import { PodTable } from "./pod_table.ts";

const ADMIN: KubernetesUser = { name: "admin", groups: ["system:masters"] };
const READER: KubernetesUser = { name: "reader", groups: ["viewers"] };

function tableOf(...names: string[]): NodeTable {
  const nodes = new NodeTable(() => 1_000);
  for (const name of names) {
    nodes.register({
      name,
      machineId: "da201591-b193-433d-a24b-5f76d2aa46ca",
      addresses: ["10.5.0.1"],
      labels: { zone: "a" },
      isControlPlane: true,
      kubeletVersion: "v1.34.1",
      osImage: "Talos (v1.12.11)",
    });
    nodes.edit(name, { isReady: true });
  }
  return nodes;
}

function ask(
  method: string,
  target: string,
  {
    user = ADMIN,
    nodes = tableOf("one"),
    pods = new PodTable(nodes, () => 2_000),
    isHealthy = true,
    nowMs = 2_000,
    body = "",
    objects,
  }: {
    readonly user?: KubernetesUser | null;
    readonly nodes?: NodeTable;
    readonly pods?: PodTable;
    readonly isHealthy?: boolean;
    readonly nowMs?: number;
    readonly body?: string;
    readonly objects?: ObjectTable;
  } = {},
): KubernetesReply {
  const [path = "", query = ""] = target.split("?");
  return answerKubernetes(
    { method, path, query: new URLSearchParams(query), user: user ?? undefined, body },
    {
      nodes,
      pods,
      ...objects && { objects },
      isHealthy: () => isHealthy,
      version: "v1.34.1",
      nowMs: () => nowMs,
    },
  );
}

function bodyOf(reply: KubernetesReply): Record<string, unknown> {
  return JSON.parse(reply.body as string);
}

function evict(
  name: string,
  nodes: NodeTable,
  pods = new PodTable(nodes, () => 2_000),
): KubernetesReply {
  const body = JSON.stringify({ apiVersion: "policy/v1", kind: "Eviction", metadata: { name } });
  const path = `/api/v1/namespaces/default/pods/${name}/eviction`;
  return ask("POST", path, { nodes, pods, body });
}

const CASES: readonly [what: string, status: number, reply: () => KubernetesReply][] = [
  ["anonymous requests are rejected", 401, () => ask("GET", "/readyz", { user: null })],
  ["any user may read the health status", 200, () => ask("GET", "/readyz", { user: READER })],
  ["any user may read the version", 200, () => ask("GET", "/version", { user: READER })],
  ["only masters list nodes", 403, () => ask("GET", "/api/v1/nodes", { user: READER })],
  ["only masters delete nodes", 403, () => ask("DELETE", "/api/v1/nodes/one", { user: READER })],
  ["without etcd it is not ready", 500, () => ask("GET", "/readyz", { isHealthy: false })],
  ["without etcd it is alive", 200, () => ask("GET", "/livez", { isHealthy: false })],
  ["without etcd it tells its version", 200, () => ask("GET", "/version", { isHealthy: false })],
  ["without etcd there is no data", 500, () => ask("GET", "/api/v1/nodes", { isHealthy: false })],
  ["an unknown node is not found", 404, () => ask("GET", "/api/v1/nodes/two")],
  ["other resources are not found", 404, () => ask("GET", "/api/v1/services")],
  ["only masters see pods", 403, () => ask("GET", "/api/v1/pods", { user: READER })],
  ["an unknown pod is not evicted", 404, () => evict("none", tableOf("one"))],
  ["nodes cannot be posted", 405, () => ask("POST", "/api/v1/nodes")],
  ["a patch must be JSON", 400, () => ask("PATCH", "/api/v1/nodes/one", { body: "{" })],
];

for (const [what, status, reply] of CASES) {
  Deno.test(`answerKubernetes(): ${what}`, () => assert.equal(reply().status, status));
}

Deno.test("answerKubernetes() lists nodes as ready until their kubelet is silent for long", () => {
  const nodes = tableOf("one");
  const readiness = (nowMs: number): unknown => {
    const { items } = bodyOf(ask("GET", "/api/v1/nodes", { nodes, nowMs })) as {
      items: { status: { conditions: { status: string }[] } }[];
    };
    return items[0]?.status.conditions[0]?.status;
  };
  assert.equal(readiness(2_000), "True");
  nodes.silence("one");
  assert.equal(readiness(2_000), "True");
  nodes.edit("one", { isReady: false, isUnknown: true });
  assert.equal(readiness(60_000), "Unknown");
});

Deno.test("answerKubernetes() deletes a node once", () => {
  const nodes = tableOf("one", "two");
  assert.equal(ask("DELETE", "/api/v1/nodes/one", { nodes }).status, 200);
  assert.equal(ask("DELETE", "/api/v1/nodes/one", { nodes }).status, 404);
  assert.deepEqual(nodes.list().map(({ spec }) => spec.name), ["two"]);
});

Deno.test("answerKubernetes() cordons a node", () => {
  const nodes = tableOf("one");
  const reply = ask("PATCH", "/api/v1/nodes/one", {
    nodes,
    body: JSON.stringify({ spec: { unschedulable: true } }),
  });
  assert.deepEqual(bodyOf(reply).spec, {
    unschedulable: true,
    taints: [{ key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" }],
  });
});

Deno.test("a patch of a control plane's taints keeps its own taint once, and CoreDNS tolerates it", () => {
  const nodes = tableOf("one");
  const own = { key: "node-role.kubernetes.io/control-plane", effect: "NoSchedule" };
  const added = { key: "example.org/soon", value: "", effect: "PreferNoSchedule" };
  const body = JSON.stringify({ spec: { taints: [own, added] } });
  const reply = ask("PATCH", "/api/v1/nodes/one", { nodes, body });
  assert.deepEqual(bodyOf(reply).spec, { taints: [own, added] });
  const pods = new PodTable(nodes, () => 2_000);
  nodes.edit("one", { isReady: true });
  assert.equal(pods.list("one").filter(({ workload }) => workload === "coredns").length, 2);
});

Deno.test("answerKubernetes() watches changes after a version", async () => {
  const nodes = tableOf("one");
  const { body } = ask("GET", `/api/v1/nodes?watch=1&resourceVersion=${nodes.resourceVersion}`, {
    nodes,
  });
  assert.ok(body instanceof ReadableStream);
  const reader = body.getReader();
  nodes.remove("one");
  const { value = "" } = await reader.read();
  assert.equal(JSON.parse(value).type, "DELETED");
  await reader.cancel();
});

Deno.test("answerKubernetes() moves an evicted pod to another node if its budget allows", () => {
  const nodes = tableOf("one", "two");
  const pods = new PodTable(nodes, () => 2_000);
  const common = { namespace: "default", replicas: 2, onControlPlanes: true };
  pods.deploy({ ...common, name: "free" });
  pods.deploy({ ...common, name: "kept", minAvailable: 2 });
  const podOn = (node: string, name: string) =>
    pods.list().find((pod) => pod.node === node && pod.name.startsWith(name))?.name ?? "";
  nodes.edit("one", { unschedulable: true });

  const free = podOn("one", "free");
  assert.equal(evict(free, nodes, pods).status, 201);
  assert.equal(podOn("one", "free"), "");
  assert.equal(pods.list().filter(({ name }) => name.startsWith("free")).length, 2);

  const refused = evict(podOn("one", "kept"), nodes, pods);
  assert.equal(refused.status, 429);
  assert.deepEqual(bodyOf(refused).details, {
    causes: [{
      reason: "DisruptionBudget",
      message: "The disruption budget kept needs 2 healthy pods and has 2 currently",
    }],
  });
});

Deno.test("answerKubernetes() recreates a pod that tolerates the cordon, and reports eviction errors", () => {
  const nodes = tableOf("one");
  const pods = new PodTable(nodes, () => 2_000);
  const base = { namespace: "default", replicas: 1, onControlPlanes: true };
  pods.deploy({ ...base, name: "operator", toleratesCordon: true });
  pods.deploy({ ...base, name: "guarded", evictionError: "twoBudgets" });
  pods.deploy({ ...base, name: "doomed", evictionError: "namespaceTerminating" });
  nodes.edit("one", { unschedulable: true });
  const onNode = () => pods.list().filter((pod) => pod.namespace === "default" && pod.node !== "");
  const before = onNode();
  assert.deepEqual(before.map(({ name }) => evict(name, nodes, pods).status), [201, 500, 403]);
  assert.equal(onNode().length, 3);
  assert.ok(onNode().every(({ uid }) => uid !== before[0]?.uid));
});

Deno.test("discovery leads from the short name ds to the DaemonSets", () => {
  const get = (path: string) => ask("GET", path, { objects: new ObjectTable() });
  assert.match(get("/apis").body as string, /"groupVersion":"apps\/v1"/);
  assert.match(get("/apis/apps/v1").body as string, /"daemonsets"[^}]*"shortNames":\["ds"/);
  assert.equal(bodyOf(get("/apis/apps/v1/daemonsets")).kind, "DaemonSetList");
});

Deno.test("answerKubernetes(): a watch of a node's pods reports their changes, and no others", async () => {
  const nodes = tableOf("one", "two");
  const pods = new PodTable(nodes, () => 2_000);
  const path = "/api/v1/pods?fieldSelector=spec.nodeName=two&resourceVersion=";
  const { resourceVersion } = bodyOf(ask("GET", `${path}0`, { nodes, pods })).metadata as Tree;
  const { body } = ask("GET", `${path}${resourceVersion}&watch=1`, { nodes, pods });
  pods.setCniCrashing("one", true);
  pods.setCniCrashing("two", true);
  pods.setCniCrashing("two", false);
  const events: string[] = [];
  for await (const line of body as ReadableStream<string>) {
    const { type, object } = JSON.parse(line);
    if (events.push(`${type} ${object.metadata.name} ${line.includes("CrashLoop")}`) === 2) break;
  }
  assert.deepEqual(events, ["MODIFIED kube-flannel-two true", "MODIFIED kube-flannel-two false"]);
});

Deno.test("pods go to a node with a PreferNoSchedule taint only if no other node takes them", () => {
  const nodes = tableOf("one", "two");
  const taints = [{ key: "soft", value: "", effect: "PreferNoSchedule" }];
  nodes.edit("one", { metadata: { labels: {}, taints } });
  const pods = new PodTable(nodes, () => 2_000);
  const deploy = (name: string): string[] => {
    pods.deploy({ namespace: "default", name, replicas: 2, onControlPlanes: true });
    return pods.list().filter(({ workload }) => workload === name).map(({ node }) => node);
  };
  assert.deepEqual(deploy("first"), ["two", "two"]);
  nodes.edit("two", { unschedulable: true });
  assert.deepEqual(deploy("second"), ["one", "one"]);
});

Deno.test("a patch merges a node's annotations, which outlast its kubelet's next report", () => {
  const nodes = tableOf("one");
  const patch = (annotations: unknown): KubernetesReply =>
    ask("PATCH", "/api/v1/nodes/one", {
      nodes,
      body: JSON.stringify({ metadata: { annotations } }),
    });
  patch({ "example.org/a": "1", b: "2" });
  patch({ b: null, c: "3" });
  assert.deepEqual([patch({ "a b": "" }).status, patch({ d: 1 }).status], [422, 400]);
  nodes.silence("one");
  for (const { spec } of nodes.list()) nodes.register(spec);
  const { annotations } = bodyOf(ask("GET", "/api/v1/nodes/one", { nodes })).metadata as Tree;
  assert.deepEqual(annotations, { "example.org/a": "1", c: "3" });
});

Deno.test("a Lease is created once, and updated only from its current version", () => {
  const objects = new ObjectTable();
  const leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
  const send = (method: string, path: string, metadata: Tree = {}, spec: Tree = {}) =>
    ask(method, path, {
      objects,
      body: JSON.stringify({ metadata: { name: "a", ...metadata }, spec }),
    });
  assert.equal(send("GET", `${leases}/a`).status, 404);
  assert.equal(send("POST", leases.replace("kube-system", "missing")).status, 404);
  assert.equal(send("POST", leases, {}, { renewTime: "2026-01-01T00:00:00.000Z" }).status, 400);
  const first = bodyOf(send("POST", leases)).metadata as Tree;
  assert.equal(send("POST", leases).status, 409);
  assert.equal(send("PUT", `${leases}/a`).status, 422);
  assert.equal(send("PUT", `${leases}/a`, first, { holderIdentity: "one" }).status, 200);
  assert.equal(send("PUT", `${leases}/a`, first, { holderIdentity: "two" }).status, 409);
  assert.deepEqual(bodyOf(send("GET", `${leases}/a`)).spec, { holderIdentity: "one" });
  assert.equal(send("DELETE", `${leases}/a`).status, 200);
  assert.equal(send("GET", `${leases}/a`).status, 404);
});
