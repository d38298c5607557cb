// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Kubernetes API of a control plane, served while its kube-apiserver pod runs. @module */

import { isAddress } from "../../lib/lang/ip.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { issueApiServerCertificate } from "../../talos/config/secrets/certificates.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";
import type { Boot } from "../boot/boot.ts";
import { directNetwork, type ServingNetwork } from "../network/direct.ts";
import { blocksServer } from "../network/server_access.ts";
import { countCall } from "../machine_core.ts";
import { untilAny } from "../signal.ts";
import { REAL_MS, scaled } from "../boot/timing.ts";
import type { ClusterWorld } from "../world.ts";
import { versionOf } from "./components.ts";
import { serveKubernetes } from "./server.ts";
import { publishesAcceptedCas } from "../versions.ts";

/** The first address of the default service network. */
const SERVICE_ADDRESS = "10.96.0.1";

/** Serves the API until the machine loses power. */
export async function runApiServer(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, signal } = boot;
  const hasEtcd = (): boolean => cluster.etcd.isRunning(core.disk.etcdMemberId ?? 0n);
  const isServing = (): boolean =>
    boot.kubernetes.pods.get("kube-apiserver")?.isServing === true && hasEtcd();
  const wait = (condition: () => boolean): Promise<void> =>
    untilAny([core.changed, cluster.changed], condition, signal);
  for (;;) {
    await wait(isServing);
    // An API server reloads its CAs and its certificate without a restart.
    const trusted = trustOf(boot);
    const isCurrent = (): boolean => hasEtcd() && trustOf(boot) === trusted;
    // The real processes take long to start, so they outlive a restart of the pod.
    await using real = await cluster.real?.join({
      id: core.hardware.uuid,
      network: cluster.pods.bare.network,
      authority: authorityOf(boot),
      trusted,
      certificate: await apiServerCertificate(boot),
      serviceAccountKey: boot.config?.facts.serviceAccountKey,
      log: core.log,
      signal,
    });
    while (isCurrent()) {
      if (isServing()) {
        await serveCluster(boot, cluster, real?.serve, () => !isServing() || !isCurrent());
      }
      await wait(() => isServing() || !isCurrent());
    }
  }
}

type ServeReal = ((stream: ByteStream) => Promise<void>) | undefined;

/** Serves until `isOver`, and counts as an API server of the cluster meanwhile. */
async function serveCluster(
  boot: Boot,
  cluster: ClusterWorld,
  serveReal: ServeReal,
  isOver: () => boolean,
): Promise<void> {
  const { core, signal } = boot;
  const { uuid } = core.hardware;
  const wait = (condition: () => boolean): Promise<void> =>
    untilAny([core.changed, cluster.changed], condition, signal);
  const endpoint = `${core.hardware.address}:${boot.config?.facts.apiServerPort ?? 6443}`;
  const trust = { endpoint, issuingCa: authorityOf(boot).crt, acceptedCas: trustOf(boot) };
  const direct = directNetwork(boot);
  await using _own = direct && await listen(boot, cluster, serveReal, direct);
  const withdraw = (): void => {
    if (cluster.apiServers.delete(uuid)) cluster.changed.fire();
  };
  try {
    // An API server keeps running while the tunnel comes and goes.
    while (!isOver()) {
      const { tunnel } = boot;
      await using _tunneled = tunnel && await listen(boot, cluster, serveReal, tunnel.net);
      if (!cluster.apiServers.has(uuid)) {
        cluster.apiServers.set(uuid, trust);
        cluster.changed.fire();
      }
      await wait(() => isOver() || boot.tunnel !== tunnel);
      if (!hangs(boot)) continue;
      withdraw();
      await wait(() => !hangs(boot) || boot.tunnel !== tunnel);
    }
  } finally {
    withdraw();
  }
}

/** After leaving etcd, an API server keeps its connections open, unanswered, until its pod is gone. */
function hangs({ core, kubernetes }: Boot): boolean {
  return core.disk.etcdMemberId === undefined &&
    kubernetes.pods.get("kube-apiserver")?.isServing === true;
}

/**
 * Discards the bytes of both directions while the API server hangs. It uses only its own etcd member,
 * so its requests also wait while that is being defragmented.
 */
function discardWhileHanging(
  boot: Boot,
  { databases }: ClusterWorld,
  stream: ByteStream,
): ByteStream {
  return {
    async read(buffer) {
      for (;;) {
        const count = await stream.read(buffer);
        const blocked = databases.blocked(boot.core.disk.etcdMemberId);
        if (blocked !== undefined) await blocked;
        if (count === null || !hangs(boot)) return count;
      }
    },
    ...stream.whenReadable && { whenReadable: stream.whenReadable.bind(stream) },
    write: (data) => hangs(boot) ? Promise.resolve(data.length) : stream.write(data),
    closeWrite: () => stream.closeWrite(),
    close: () => stream.close(),
  };
}

async function listen(
  boot: Boot,
  cluster: ClusterWorld,
  serveReal: ServeReal,
  network: ServingNetwork,
): Promise<AsyncDisposable> {
  const certificate = await apiServerCertificate(boot);
  const port = boot.config?.facts.apiServerPort ?? 6443;
  const listener = await network.listen(port);
  const open = new Set<ByteStream>();
  const serving = (async () => {
    for await (const incoming of listener) {
      const stream = discardWhileHanging(boot, cluster, incoming.stream);
      if (blocksServer(boot, network, port)) {
        stream.close();
        continue;
      }
      open.add(stream);
      const served = serveReal?.(stream) ?? serveClient(boot, cluster, certificate, stream);
      void served.finally(() => open.delete(stream));
    }
  })();
  return {
    [Symbol.asyncDispose]: async () => {
      listener.close();
      for (const stream of open) stream.close();
      await serving;
    },
  };
}

function trustOf({ config }: Boot): string {
  return config?.trustedKubernetesCas ?? "";
}

function authorityOf({ config }: Boot): CertificateAndKey {
  const ca = config?.facts.kubernetesCa;
  if (ca?.key === undefined) {
    throw new TypeError("a control plane without its Kubernetes authority passed validation");
  }
  return { crt: ca.crt, key: ca.key };
}

/** Issues a serving certificate for all names and addresses of the API server. */
async function apiServerCertificate(boot: Boot): Promise<CertificateAndKey> {
  const { config, core, tunnel } = boot;
  const endpoint = URL.parse(config?.facts.endpoint ?? "")?.hostname.replace(/^\[|\]$/g, "") ?? "";
  const names = [endpoint, ...config?.facts.apiServerSans ?? []].filter((name) => name !== "");
  return await issueApiServerCertificate(authorityOf(boot), {
    nowMs: core.clock.nowMs(),
    dnsNames: [
      "kubernetes",
      "kubernetes.default",
      "kubernetes.default.svc",
      "localhost",
      boot.hostname,
      ...names.filter((name) => !isAddress(name)),
    ],
    ipAddresses: [
      ...new Set([
        "127.0.0.1",
        SERVICE_ADDRESS,
        core.hardware.address,
        ...(tunnel === undefined ? [] : [tunnel.address]),
        ...names.filter(isAddress),
      ]),
    ],
  });
}

async function serveClient(
  boot: Boot,
  cluster: ClusterWorld,
  certificate: CertificateAndKey,
  stream: ByteStream,
): Promise<void> {
  const { core } = boot;
  await serveKubernetes(stream, {
    certificate,
    authority: trustOf(boot),
    onRequest: (method) => countCall(core, method === "GET" ? "Kubernetes" : "KubernetesWrite"),
    intercept: (request, next) => cluster.intercept?.(request, next) ?? next(),
    state: {
      nodes: cluster.nodes,
      pods: cluster.pods,
      isHealthy: () => cluster.etcd.hasQuorum(),
      refusesWritesSinceMs: () => cluster.databases.refusesSinceMs,
      objects: cluster.objects,
      podCa: publishesAcceptedCas(boot.version) ? trustOf(boot) : authorityOf(boot).crt,
      version: versionOf(boot.kubernetes.pods.get("kube-apiserver")?.image ?? ""),
      leaseIntervalMs: scaled(boot, REAL_MS.nodeLeaseRenewal),
      nowMs: () => core.clock.nowMs(),
    },
  });
}
