// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import { Secret } from "../../lib/base/redact.ts";
import { serveKubernetes } from "../../lab/kubernetes/server.ts";
import { NodeTable } from "../../lab/kubernetes/node_table.ts";
import { PodTable } from "../../lab/kubernetes/pod_table.ts";
import type { ByteStream, StreamListener } from "../../lib/rpc/stream/stream.ts";
import { readText } from "../../lib/rpc/http1/client.ts";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  issueApiServerCertificate,
  issueKubernetesAdminCertificate,
} from "../../talos/config/secrets/certificates.ts";
import { type CertificateAndKey, createCa } from "../../talos/config/secrets/pki.ts";
import { createKubernetesApi, type KubernetesApi } from "./api.ts";
import { createKubernetesCaller, type KubernetesCaller } from "./caller.ts";
import { isEvictedByDrain, readNode, readPod } from "./objects.ts";
import type { IssueClientCertificate, KubernetesTarget } from "./target.ts";

interface TestServer {
  readonly nodes: NodeTable;
  readonly pods: PodTable;
  readonly endpoint: string;
  isHealthy: boolean;
  close(): void;
}

const issueClientCertificate: IssueClientCertificate = async ({ crt, key }, options) => {
  const issued = await issueKubernetesAdminCertificate({ crt, key: key.reveal() }, options);
  return { crt: issued.crt, key: new Secret(issued.key) };
};

function createAuthority(): Promise<CertificateAndKey> {
  return createCa({ kind: "ecdsa-p256", nowMs: Date.now(), organization: "kubernetes" });
}

function targetOf(authority: CertificateAndKey, ...endpoints: string[]): KubernetesTarget {
  const { crt, key } = authority;
  return { cluster: "c", endpoints, authority: { crt, key: new Secret(key) } };
}

/** An emulated control plane with two nodes, on loopback. */
async function startServer(authority: CertificateAndKey): Promise<TestServer> {
  const certificate = await issueApiServerCertificate(authority, {
    nowMs: Date.now(),
    dnsNames: ["kubernetes"],
  });
  const nodes = new NodeTable(Date.now);
  const pods = new PodTable(nodes, Date.now);
  for (const name of ["one", "two"]) {
    nodes.register({
      name,
      machineId: "da201591-b193-433d-a24b-5f76d2aa46ca",
      addresses: ["10.5.0.1"],
      labels: {},
      isControlPlane: name === "one",
      kubeletVersion: "v1.34.1",
      osImage: "Talos (v1.12.11)",
    });
    nodes.edit(name, { isReady: true });
  }
  const open = new Set<ByteStream>();
  let isClosed = false;
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server: TestServer = {
    nodes,
    pods,
    endpoint: `127.0.0.1:${listener.port}`,
    isHealthy: true,
    close: () => {
      isClosed = true;
      listener.close();
      for (const stream of open) stream.close();
    },
  };
  const state = {
    nodes,
    pods,
    isHealthy: () => server.isHealthy,
    version: "v1.34.1",
    nowMs: Date.now,
  };
  void (async () => {
    for await (const { stream } of listener) {
      if (isClosed) stream.close();
      open.add(stream);
      void serveKubernetes(stream, { certificate, authority: authority.crt, state })
        .finally(() => open.delete(stream));
    }
  })();
  return server;
}

/** Starts a server that accepts connections and never responds. */
function startSilent(): { readonly endpoint: string; close(): void } {
  const listener: StreamListener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const stop = new AbortController();
  void (async () => {
    for await (const { stream } of listener) {
      // A connection may be accepted after the test has stopped the server.
      if (stop.signal.aborted) stream.close();
      stop.signal.addEventListener("abort", () => stream.close(), { once: true });
    }
  })();
  return {
    endpoint: `127.0.0.1:${listener.port}`,
    close: () => {
      listener.close();
      stop.abort();
    },
  };
}

async function withApi(
  run: (api: KubernetesApi) => Promise<void>,
  answerMs = 10_000,
): Promise<void> {
  const caller = createKubernetesCaller({
    net: {
      dial: (hostname, port, { signal }) =>
        dialTcp({ hostname, port, ...(signal === undefined ? {} : { signal }) }),
    },
    clock: systemClock,
    issueClientCertificate,
    answerMs,
  });
  try {
    await run(createKubernetesApi(caller, systemClock));
  } finally {
    caller.close();
  }
}

Deno.test("KubernetesApi distinguishes ready, unready, hung and untrusted servers", async () => {
  const authority = await createAuthority();
  const server = await startServer(authority);
  const silent = startSilent();
  await withApi(async (api) => {
    const target = targetOf(authority, server.endpoint);
    deepStrictEqual(await api.health(target), { isReady: true, reason: "" });
    server.isHealthy = false;
    deepStrictEqual(await api.health(target), {
      isReady: false,
      reason: "failed readiness checks: etcd",
    });
    const strange = await api.health(targetOf(await createAuthority(), server.endpoint));
    strictEqual(strange.isReady, false);
    const none = await api.health(targetOf(authority));
    match(none.reason, /the cluster has no control plane/);
  });
  await withApi(async (api) => {
    const hanging = await api.health(targetOf(authority, silent.endpoint));
    strictEqual(hanging.isReady, false);
    match(hanging.reason, /does not answer: .*the request timed out/);
  }, 200);
  silent.close();
  server.close();
});

Deno.test("KubernetesApi drains a node and removes it", async () => {
  const authority = await createAuthority();
  const server = await startServer(authority);
  server.pods.deploy({ namespace: "default", name: "free", replicas: 1 });
  server.pods.deploy({ namespace: "default", name: "kept", replicas: 1, minAvailable: 1 });
  await withApi(async (api) => {
    const target = targetOf(authority, server.endpoint);
    const nodes = await api.listNodes(target);
    deepStrictEqual(nodes.map(({ name, isReady }) => [name, isReady]), [["one", true], [
      "two",
      true,
    ]]);
    strictEqual(nodes[0]?.machineUuid, "da201591-b193-433d-a24b-5f76d2aa46ca");

    await api.setUnschedulable(target, "two", true);
    strictEqual(server.nodes.find("two")?.unschedulable, true);
    const leaving = (await api.listPods(target, "two")).filter(isEvictedByDrain);
    deepStrictEqual(leaving.map(({ name }) => name.replace(/-\d+$/, "")).sort(), [
      "free",
      "kept",
    ]);
    const results = new Map<string, string>();
    for (const pod of leaving) {
      const result = await api.evict(target, pod);
      results.set(pod.name.replace(/-\d+$/, ""), result.kind);
      if (result.kind === "blocked") {
        strictEqual(result.budget, "kept");
        match(result.reason, /needs 1 healthy pods and has 1/);
        ok(result.retryAfterMs > 0);
      } else deepStrictEqual(await api.evict(target, pod), { kind: "evicted" });
    }
    deepStrictEqual(Object.fromEntries(results), { free: "evicted", kept: "blocked" });

    strictEqual(await api.deleteNode(target, "two"), true);
    strictEqual(await api.deleteNode(target, "two"), false);
    await rejects(api.setUnschedulable(target, "two", false), (error) => {
      strictEqual(codeOf(error), "notFound");
      match(formatError(error), /Cannot change node "two" in cluster "c": .*not found/);
      return true;
    });
  });
  server.close();
});

Deno.test("KubernetesApi fails over to the next control plane", async () => {
  const authority = await createAuthority();
  const [first, second] = [await startServer(authority), await startServer(authority)];
  await withApi(async (api) => {
    const target = targetOf(authority, first.endpoint, second.endpoint);
    strictEqual((await api.listNodes(target)).length, 2);
    second.nodes.remove("one");
    first.close();
    // The pooled connection is closed too.
    strictEqual((await api.listNodes(target)).length, 1);
    second.close();
    await rejects(api.listNodes(target), (error) => codeOf(error) === "unavailable");
  });
});

Deno.test("KubernetesApi watches nodes", async () => {
  const authority = await createAuthority();
  const server = await startServer(authority);
  await withApi(async (api) => {
    const stop = new AbortController();
    const update: string[] = [];
    const target = targetOf(authority, server.endpoint);
    for await (const item of api.watch(target, "/api/v1/nodes?", { signal: stop.signal })) {
      if (item.kind === "all") {
        update.push(`all ${item.objects.length}`);
        server.nodes.edit("one", { unschedulable: true });
      } else if (item.kind === "changed") {
        update.push(
          `changed ${readNode(item.object).name} ${readNode(item.object).isUnschedulable}`,
        );
        server.nodes.remove("one");
      } else {
        update.push(`removed ${readNode(item.object).name}`);
        stop.abort();
      }
    }
    deepStrictEqual(update, ["all 2", "changed one true", "removed one"]);
  });
  server.close();
});

Deno.test("the connection of a finished stream is reused, and that of an interrupted stream is not", async () => {
  const authority = await createAuthority();
  const server = await startServer(authority);
  const dialled: ByteStream[] = [];
  const dial = async (hostname: string, port: number) => {
    const stream = await dialTcp({ hostname, port });
    dialled.push(stream);
    return stream;
  };
  const options = { clock: systemClock, issueClientCertificate, answerMs: 30_000 };
  const caller = createKubernetesCaller({ net: { dial }, ...options });
  const request = { method: "GET", target: "/api/v1/nodes" } as const;
  const stream = () =>
    caller.stream(targetOf(authority, server.endpoint), request, new AbortController());
  const connectionsAfterOneMore = async (): Promise<number> => {
    match(await readText(await stream(), 1e6), /NodeList/);
    return dialled.length;
  };
  deepStrictEqual([await connectionsAfterOneMore(), await connectionsAfterOneMore()], [1, 1]);
  for await (const _ of (await stream()).body) break;
  strictEqual(await connectionsAfterOneMore(), 2);
  dialled[1]?.close();
  strictEqual(await connectionsAfterOneMore(), 3);
  caller.close();
  server.close();
});

Deno.test("the connections of concurrent calls are reused until they fail or expire", async () => {
  const authority = await createAuthority();
  const server = await startServer(authority);
  const dialled: ByteStream[] = [];
  const dial = async (hostname: string, port: number) => {
    const stream = await dialTcp({ hostname, port });
    dialled.push(stream);
    return stream;
  };
  let nowMs = Date.now();
  const clock = { ...systemClock, nowMs: () => nowMs };
  const options = { clock, issueClientCertificate, answerMs: 30_000 };
  const caller = createKubernetesCaller({ net: { dial }, ...options });
  using cleanup = new DisposableStack();
  cleanup.defer(server.close);
  cleanup.defer(caller.close);
  const dialsOf = async (calls: number): Promise<number> => {
    const before = dialled.length;
    const replies = await Promise.all(Array.from(
      { length: calls },
      () => caller.call(targetOf(authority, server.endpoint), { method: "GET", target: "/readyz" }),
    ));
    ok(replies.every(({ status }) => status === 200));
    return dialled.length - before;
  };
  deepStrictEqual([await dialsOf(3), await dialsOf(3)], [3, 0]);
  deepStrictEqual([await dialsOf(66), await dialsOf(66)], [63, 2], "at most 64 are kept");
  for (const stream of dialled) stream.close();
  deepStrictEqual([await dialsOf(1), await dialsOf(2)], [1, 1]);
  nowMs += 50_000;
  strictEqual(await dialsOf(1), 0);
  nowMs += 50_000;
  strictEqual(await dialsOf(2), 1, "the unused connection has expired");
  nowMs -= 3_600_000;
  await dialsOf(2);
  strictEqual(await dialsOf(2), 2, "no connection outlasts a correction of the clock");
});

Deno.test("a connection in steady use does not outlive its certificate", async () => {
  const authority = await createAuthority();
  const server = await startServer(authority);
  let [nowMs, validUntilMs] = [0, 0];
  const caller = createKubernetesCaller({
    net: { dial: (hostname, port) => dialTcp({ hostname, port }) },
    clock: { ...systemClock, nowMs: () => nowMs },
    issueClientCertificate: (issuer, { lifetimeMs }) => {
      validUntilMs = nowMs + lifetimeMs;
      return issueClientCertificate(issuer, { nowMs: Date.now(), lifetimeMs });
    },
    answerMs: 30_000,
  });
  using cleanup = new DisposableStack();
  cleanup.defer(server.close);
  cleanup.defer(caller.close);
  const target = targetOf(authority, server.endpoint);
  for (let hour = 0; hour <= 30; hour++) {
    const response = await caller.stream(
      target,
      { method: "GET", target: "/api/v1/nodes" },
      new AbortController(),
    );
    ok(nowMs < validUntilMs, `the certificate has expired in hour ${hour}`);
    // Time passes during the request, so the connection is never idle.
    nowMs += 3_600_000;
    await readText(response, 1e6);
  }
});

Deno.test("KubernetesApi reports every refused eviction as blocked, with the reason", async () => {
  const target = { cluster: "c", endpoints: [], authority: { crt: "", key: new Secret("") } };
  const refusals = [
    [500, "This pod has more than one PodDisruptionBudget"],
    [403, "namespace shop is being terminated"],
  ] as const;
  for (const [status, message] of refusals) {
    const call = () => Promise.resolve({ status, text: JSON.stringify({ message }) });
    const api = createKubernetesApi({ ...{} as KubernetesCaller, call }, systemClock);
    const eviction = await api.evict(target, readPod({}));
    ok(eviction.kind === "blocked" && eviction.reason.includes(message));
  }
});
