// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Kubernetes side of a machine: the kubelet with its node, and on control planes the API.
 *
 * @module
 */

import type { ByteStream } from "../../rpc/stream/stream.ts";
import { issueApiServerCertificate } from "../../talos/config/certificates.ts";
import type { CertificateAndKey } from "../../talos/config/pki.ts";
import { type Boot, isControlPlane } from "../boot.ts";
import { isAddress } from "../join.ts";
import { serveKubernetes } from "./server.ts";
import { countCall } from "../machine_core.ts";
import { publishNodeStatus } from "../network.ts";
import { untilAny } from "../signal.ts";
import { publishStatus, setService } from "../status.ts";
import type { ClusterWorld } from "../world.ts";

/** The first address of the default service network. */
const SERVICE_ADDRESS = "10.96.0.1";

/** Keeps the machine's node while the power is on. */
export async function runKubelet(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, signal } = boot;
  const { nodes, changed } = cluster;
  setService(boot, "kubelet", "Running", "Health check successful");
  await changed.until(() => cluster.apiServers.size > 0, signal);
  const name = boot.hostname;
  const version = `v${boot.config?.facts.kubernetesVersion ?? "1.34.1"}`;
  nodes.register({
    name,
    machineId: core.hardware.uuid,
    addresses: [core.hardware.address],
    labels: boot.config?.facts.nodeLabels ?? {},
    isControlPlane: isControlPlane(boot),
    kubeletVersion: version,
    osImage: `Talos (${boot.version})`,
  });
  const unsubscribe = nodes.subscribe(({ node }) => {
    if (node.spec.name === name) publishNodeStatus(boot, cluster);
  });
  try {
    publishNodeStatus(boot, cluster);
    await core.clock.sleep(core.pace.nodeReadyMs, signal);
    signal.throwIfAborted();
    nodes.edit(name, { isReady: true });
    boot.isNodeReady = true;
    publishStatus(boot);
    await changed.until(() => false, signal);
  } finally {
    unsubscribe();
    nodes.silence(name);
  }
}

/** Serves the Kubernetes API of a control plane while its etcd runs. */
export async function runApiServer(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, signal } = boot;
  const isServing = (): boolean => {
    const id = core.disk.etcdMemberId;
    return id !== undefined && cluster.etcd.isRunning(id) && boot.tunnel !== undefined;
  };
  // Either side may change: the machine's tunnel or the cluster's etcd.
  const wait = (condition: () => boolean): Promise<void> =>
    untilAny([core.changed, cluster.changed], condition, signal);
  while (!signal.aborted) {
    await wait(isServing);
    await core.clock.sleep(core.pace.serviceMs, signal);
    const { tunnel } = boot;
    if (signal.aborted || tunnel === undefined) continue;
    const trusted = trustOf(boot);
    const certificate = await apiServerCertificate(boot);
    await using real = await cluster.real?.join({
      authority: authorityOf(boot),
      trusted,
      certificate,
      log: core.log,
      signal,
    });
    const listener = await tunnel.net.listen(boot.config?.facts.apiServerPort ?? 6443);
    const open = new Set<ByteStream>();
    const serving = (async () => {
      for await (const { stream } of listener) {
        open.add(stream);
        const served = real?.serve(stream) ?? serveClient(boot, cluster, certificate, stream);
        void served.finally(() => open.delete(stream));
      }
    })();
    cluster.apiServers.add(core.hardware.uuid);
    cluster.changed.fire();
    try {
      await wait(() => !isServing() || boot.tunnel !== tunnel || trustOf(boot) !== trusted);
    } finally {
      cluster.apiServers.delete(core.hardware.uuid);
      cluster.changed.fire();
      listener.close();
      for (const stream of open) stream.close();
      await serving;
    }
  }
}

/** The API server is started again when this changes. */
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

/** The certificate for every name that the API is reached by. */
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
  const { config, core } = boot;
  await serveKubernetes(stream, {
    certificate,
    authority: trustOf(boot),
    onRequest: () => countCall(core, "Kubernetes"),
    state: {
      nodes: cluster.nodes,
      pods: cluster.pods,
      isHealthy: () => cluster.etcd.hasQuorum(),
      version: `v${config?.facts.kubernetesVersion ?? "1.34.1"}`,
      nowMs: () => core.clock.nowMs(),
    },
  });
}
