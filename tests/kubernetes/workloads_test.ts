// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/**
 * The workload service against the emulated and a real API server. `BATUTA_PODS=5000` makes the
 * real list that long, and prints how long it takes.
 */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { setRole } from "../../access/accounts/users.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { Secret } from "../../lib/base/redact.ts";
import { startEtcd } from "../../lib/cosi/store/etcd/child.ts";
import { createKubernetesApi } from "../../adapters/kubernetes/api.ts";
import { createKubernetesCaller } from "../../adapters/kubernetes/caller.ts";
import { NodeTable } from "../../lab/kubernetes/node_table.ts";
import { PodTable } from "../../lab/kubernetes/pod_table.ts";
import { serveKubernetes } from "../../lab/kubernetes/server.ts";
import type { PodSummary, WorkloadService } from "../../proto/gen/batuta/workloads_pb.ts";
import type { Client } from "../../lib/rpc/client.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { startWorkloadServer } from "../../server/services/workloads/testing.ts";
import {
  issueApiServerCertificate,
  issueKubernetesAdminCertificate,
} from "../../talos/config/secrets/certificates.ts";
import { type CertificateAndKey, createCa } from "../../talos/config/secrets/pki.ts";
import { startApiServer } from "../support/api_server.ts";
import { endChild } from "../support/child_process.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { hasProgram } from "../support/lab_server.ts";
import { within } from "../support/server_process.ts";

type Workloads = Client<typeof WorkloadService>;

const HAS_PROGRAMS = ["etcd", "kube-apiserver"].every((name) => hasProgram(name, "--version"));
const PODS = Number(Deno.env.get("BATUTA_PODS") ?? 12);
const SHOP = { cluster: "one", namespace: "shop" };

function newCa(): Promise<CertificateAndKey> {
  return createCa({ kind: "ecdsa-p256", nowMs: Date.now(), organization: "kubernetes" });
}

function planesOf(authority: CertificateAndKey, port: number) {
  const caller = createKubernetesCaller({
    net: { dial: (hostname, port) => dialTcp({ hostname, port }) },
    clock: systemClock,
    answerMs: DEADLINE_MS,
    issueClientCertificate: async (_, options) => {
      const issued = await issueKubernetesAdminCertificate(authority, options);
      return { crt: issued.crt, key: new Secret(issued.key) };
    },
  });
  const target = {
    cluster: "one",
    endpoints: [`127.0.0.1:${port}`],
    authority: { crt: authority.crt, key: new Secret(authority.key) },
  };
  return { ...caller, target, findTarget: () => Promise.resolve(target) };
}

/** Both API servers must pass this, with `count` pods in "shop" on the nodes "a" and "b". */
async function assertPaging(client: Workloads, count: number): Promise<PodSummary[]> {
  const all: PodSummary[] = [];
  const pageSize = count > 500 ? 500 : 5;
  const startMs = performance.now();
  let pageToken = "";
  do {
    const page = await client.listPods({ ...SHOP, pageSize, pageToken });
    all.push(...page.pods);
    deepStrictEqual([page.pods.length <= pageSize, page.remaining], [true, count - all.length]);
    if (count > 500) {
      console.log(`${all.length} pods: ${Math.round(performance.now() - startMs)} ms`);
    }
    pageToken = page.nextPageToken;
  } while (pageToken !== "");
  const names = all.map(({ name }) => name);
  deepStrictEqual([names.length, names], [count, [...new Set(names)].sort()]);
  const onB = await client.listPods({ ...SHOP, node: " B ", pageSize: 2 });
  deepStrictEqual([onB.pods.map(({ node }) => node), onB.remaining], [["b", "b"], 0]);
  ok(onB.nextPageToken !== "");
  await rejects(client.listPods({ ...SHOP, pageToken: "x" }), /400: invalid continue token/);
  await rejects(client.getPod({ ...SHOP, name: "none" }), { code: "notFound" });
  return all;
}

async function logOf(client: Workloads, request: object): Promise<string[]> {
  const replies = await Array.fromAsync(client.getPodLog({ ...SHOP, ...request }));
  return replies.flatMap(({ lines }) => lines);
}

Deno.test("pods, logs and events of an emulated cluster are read as the caller", async () => {
  await using cleanup = new AsyncDisposableStack();
  let skewMs = 0;
  const nowMs = () => Date.now() + skewMs;
  const nodes = new NodeTable(nowMs);
  for (const name of ["a", "b"]) {
    const facts = { addresses: [], labels: {}, kubeletVersion: "v1.34.1", osImage: "" };
    nodes.register({ ...facts, name, machineId: name, isControlPlane: false });
    nodes.edit(name, { isReady: true });
  }
  const pods = new PodTable(nodes, nowMs);
  pods.deploy({ namespace: "shop", name: "web", replicas: 11 });
  pods.deploy({
    namespace: "shop",
    name: "cart",
    replicas: 1,
    sidecars: ["proxy"],
    crashesWith: "no db",
  });
  const authority = await newCa();
  const names = { nowMs: Date.now(), dnsNames: ["kubernetes"], ipAddresses: [] };
  const options = {
    certificate: await issueApiServerCertificate(authority, names),
    authority: authority.crt,
    state: { nodes, pods, isHealthy: () => true, version: "v1.34.1", nowMs },
  };
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const connections = new Set<Promise<unknown>>();
  const accepting = (async () => {
    for await (const { stream } of listener) {
      const served = serveKubernetes(stream, options).finally(() => connections.delete(served));
      connections.add(served);
    }
  })();
  cleanup.defer(() => Promise.all([listener.close(), accepting, ...connections]).then(() => {}));
  const planes = cleanup.adopt(planesOf(authority, listener.port), ({ close }) => close());
  const server = cleanup.use(await startWorkloadServer(planes));
  const client = await server.clientOf("ops@example.org", "Operator");

  const [cart, web] = await assertPaging(client, 12);
  deepStrictEqual([cart?.status, cart?.healthy, web?.healthy], ["CrashLoopBackOff", false, true]);
  const name = cart?.name ?? "";
  strictEqual((await client.getPod({ ...SHOP, name })).logContainer, "cart");
  const previous = { name, previous: true, tailLines: 1 };
  deepStrictEqual(await logOf(client, { ...previous, container: "cart" }), ["no db"]);
  await rejects(
    logOf(client, { ...previous, container: "proxy" }),
    /previous terminated container/,
  );
  await rejects(logOf(client, { name }), /choose one of: \[cart proxy\]/);
  await rejects(logOf(client, { name: "../../secrets" }), { code: "invalidArgument" });
  const { events } = await client.listEvents({ ...SHOP, warningsOnly: true });
  deepStrictEqual(events.map((event) => [event.reason, event.name]), [["BackOff", name]]);
  strictEqual((await client.listEvents({ ...SHOP, node: "b" })).events.length, 5);
  match(JSON.stringify(server.events.at(-1)), /k8s_access.*shop\/events".*"kube_user":"ops@/);

  const nobody = await server.clientOf("nobody@example.org", "None");
  await rejects(nobody.listPods(SHOP), /needs the role Reader/);
  const reader = await server.clientOf("reader@example.org", "Reader");
  await rejects(reader.listPods(SHOP), /403: User "reader@example.org" cannot/);

  const log = client.getPodLog({ ...SHOP, name: web?.name ?? "", follow: true });
  let open = 0;
  await rejects(async () => {
    for await (const { lines } of log) {
      if (open > 0 || lines.length === 0) continue;
      open = connections.size;
      await setRole(server.state, "ops@example.org", "Reader");
    }
  }, /permissions of "ops@example.org" have changed/);
  await within(DEADLINE_MS, "the log's connection closes", () => connections.size < open);

  const admin = await server.clientOf("admin@example.org", "Admin");
  const { nextPageToken: pageToken } = await admin.listPods({ ...SHOP, pageSize: 1 });
  skewMs = 6 * 60_000;
  await rejects(admin.listPods({ ...SHOP, pageToken }), /page token has expired/);
});

Deno.test(
  `a real API server pages pods and applies RBAC${HAS_PROGRAMS ? "" : " (needs kube-apiserver)"}`,
  {
    ignore: !HAS_PROGRAMS,
  },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const directory = cleanup.adopt(
      await Deno.makeTempDir(),
      (path) => Deno.remove(path, { recursive: true }),
    );
    const etcd = await startEtcd({ dataDirectory: `${directory}/etcd` });
    cleanup.defer(() => etcd.close());
    const authority = await newCa();
    const { child, port } = await startApiServer(directory, etcd.endpoint, authority);
    cleanup.defer(async () => void await endChild(child, "SIGKILL"));
    const planes = cleanup.adopt(planesOf(authority, port), ({ close }) => close());
    const api = createKubernetesApi(planes, systemClock);
    await within(
      4 * DEADLINE_MS,
      "it is ready",
      async () => (await api.health(planes.target)).isReady,
    );
    const post = async (target: string, name: string, object: object) => {
      const body = JSON.stringify({ metadata: { name }, ...object });
      const headers = { "content-type": "application/json" };
      const { status, text } = await planes.call(planes.target, {
        method: "POST",
        target,
        headers,
        body,
      });
      strictEqual(status, 201, text);
    };
    await post("/api/v1/namespaces", "shop", {});
    const shop = "/api/v1/namespaces/shop";
    const containers = ["web", "proxy"].map((name) => ({ name, image: name }));
    await Promise.all([0, 1, 2, 3].map(async (first) => {
      for (let at = first; at < PODS; at += 4) {
        await post(`${shop}/pods`, `web-${at}`, { spec: { nodeName: "ab"[at % 2], containers } });
      }
    }));
    for (const [at, type] of ["Warning", "Normal", "Warning"].entries()) {
      const involvedObject = { kind: "Pod", namespace: "shop", name: "web-0" };
      await post(`${shop}/events`, `e${at}`, {
        involvedObject,
        type,
        reason: `R${at}`,
        source: { host: "a" },
      });
    }
    const server = cleanup.use(await startWorkloadServer(planes));
    const client = await server.clientOf("ops@example.org", "Operator");
    const [first] = await assertPaging(client, PODS);
    deepStrictEqual([first?.status, first?.containers, first?.ip, first?.node], [
      "Pending",
      2,
      "",
      "a",
    ]);
    await rejects(logOf(client, { name: "web-0" }), /choose one of: \[web proxy\]/);
    const warnings = { ...SHOP, pod: "web-0", node: "a", warningsOnly: true, pageSize: 1 };
    const page = await client.listEvents(warnings);
    const next = await client.listEvents({ ...warnings, pageToken: page.nextPageToken });
    deepStrictEqual(
      [...page.events, ...next.events].map(({ reason }) => reason),
      ["R0", "R2"],
    );

    const reader = await server.clientOf("reader@example.org", "Reader");
    await rejects(reader.listPods(SHOP), /User "reader@example.org" cannot list resource "pods"/);
    const rbac = "/apis/rbac.authorization.k8s.io/v1/namespaces/shop";
    await post(`${rbac}/roles`, "pods", {
      rules: [{ apiGroups: [""], resources: ["pods"], verbs: ["get", "list"] }],
    });
    await post(`${rbac}/rolebindings`, "pods", {
      roleRef: { kind: "Role", name: "pods" },
      subjects: [{ kind: "Group", name: "batuta:readers" }],
    });
    await within(
      DEADLINE_MS,
      "the binding applies",
      () => reader.getPod({ ...SHOP, name: "web-0" }).then(() => true, () => false),
    );
    await rejects(reader.listPods({ cluster: "one" }), { code: "permissionDenied" });
    await rejects(
      logOf(reader, { name: "web-0", container: "web" }),
      /cannot get resource "pods\/log"/,
    );
  },
);
