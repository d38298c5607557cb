// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The second back end of an emulated machine: a real kubelet, containerd and network stack. The
 * machine passes its configuration on as Talos does, and what follows from it is not emulated.
 *
 * @module
 */

import { rm } from "node:fs/promises";
import { asTree } from "../../adapters/kubernetes/objects.ts";
import type { StreamListener } from "../../lib/rpc/stream/stream.ts";
import { listenUnix } from "../../lib/rpc/stream/tcp.ts";
import { serveApid } from "../api/apid.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import { pause } from "../boot/timing.ts";
import { runKubelet } from "../kubernetes/kubelet.ts";
import type { AdminClient } from "../kubernetes/real/admin_client.ts";
import type { RealNodes } from "../kubernetes/real/cluster.ts";
import { afterTimeSync } from "../network/time.ts";
import { untilAny } from "../signal.ts";
import type { ClusterWorld } from "../world.ts";
import { containerItems } from "./containers.ts";
import { type Host, startHost } from "./host.ts";
import { runRealKubelet } from "./kubelet.ts";
import { bootstrapObjects } from "./manifests.ts";
import { networkItems } from "./network.ts";
import { syncNode } from "./node_object.ts";
import { apidSocketOf, relayItems, upstreamsOf } from "./relays.ts";
import { localEndpoint, nodeIpOf } from "./settings.ts";
import { exposeImages } from "./stored_images.ts";

const SYNC_PERIOD_MS = 1_000;

/** What has been applied to the node. Without a matching address, the last node IP stays. */
interface Applied {
  config?: Boot["config"];
  nodeIp?: string | undefined;
  endpoint?: string;
}

/** Runs the node until the machine loses power. */
export async function runRealNode(
  boot: Boot,
  cluster: ClusterWorld,
  real: RealNodes,
): Promise<void> {
  await using host = await startHost(boot, real.site);
  boot.signal.addEventListener("abort", () => void host.powerOff(), { once: true });
  exposeImages(boot, host.namespaces);
  const applied: Applied = {};
  const kubelet = (): Promise<void> =>
    runKubelet(boot, async (spec, mustStop) => {
      const isPrepared = (): boolean => applied.config === boot.config && !!applied.nodeIp;
      await boot.core.changed.until(isPrepared, boot.signal);
      await runRealKubelet(boot, host, { spec, nodeIp: applied.nodeIp ?? "" }, mustStop);
    });
  const ownNetwork = { listen: () => listenForNode(apidSocketOf(boot, real.sockets)) };
  const tasks = [
    followConfig(boot, cluster, host, real.sockets, applied),
    afterTimeSync(boot, "kubelet", kubelet),
    syncObjects(boot, cluster, real),
    serveApid(boot, () => ownNetwork),
  ];
  await Promise.all(tasks.map((task) =>
    task.catch((error) => {
      if (boot.signal.aborted) return;
      boot.core.log.error("real node failed", { machine: boot.hostname, error });
    })
  ));
}

/** The node's root is another user on the host. */
async function listenForNode(path: string): Promise<StreamListener> {
  await rm(path, { force: true });
  const listener = listenUnix(path);
  await Deno.chmod(path, 0o666);
  return listener;
}

function apiServersOf({ apiServers }: ClusterWorld): string[] {
  return [...apiServers.values()].map(({ endpoint }) => endpoint).sort();
}

async function followConfig(
  boot: Boot,
  cluster: ClusterWorld,
  host: Host,
  sockets: string,
  applied: Applied,
): Promise<void> {
  const { core, kubernetes, signal } = boot;
  const inputs = () => [
    boot.config,
    boot.hostname,
    kubernetes.pods,
    apiServersOf(cluster).join(),
    upstreamsOf(boot, []),
    boot.reachesServerBalancer,
  ];
  for (;;) {
    const [seen, { config }] = [inputs(), boot];
    const documents = config?.documents ?? [];
    await host.converge([
      {
        controller: "network.HostnameSpecController",
        apply: 'busybox hostname "$1"',
        args: [boot.hostname],
      },
      ...networkItems(documents, host.site),
      ...relayItems(boot, sockets, apiServersOf(cluster)),
      ...containerItems(boot),
    ]);
    const nodeIp = nodeIpOf(documents, core.hardware.address) ?? applied.nodeIp;
    const endpoint = localEndpoint(documents);
    if (applied.nodeIp && (nodeIp !== applied.nodeIp || endpoint !== applied.endpoint)) {
      kubernetes.isKubeletRestartRequested = true;
    }
    Object.assign(applied, { config, nodeIp, endpoint });
    core.changed.fire();
    const hasChanged = (): boolean => inputs().some((input, at) => input !== seen[at]);
    await untilAny([core.changed, cluster.changed], hasChanged, signal);
  }
}

/** Does the work of Talos's Kubernetes clients. */
async function syncObjects(boot: Boot, cluster: ClusterWorld, real: RealNodes): Promise<void> {
  let done: readonly unknown[] = [];
  for (;; await pause(boot, SYNC_PERIOD_MS)) {
    const [client, servers] = [real.client(), apiServersOf(cluster)];
    if (client === undefined || servers.length === 0) continue;
    const inputs = [client, boot.config, servers.join()];
    try {
      if (isControlPlane(boot) && inputs.some((input, at) => input !== done[at])) {
        await publishApiServers(client, servers);
        await createManifests(boot, client);
        done = inputs;
      }
      await syncNode(boot, client, cluster.nodes);
    } catch (error) {
      boot.core.log.warn("real node cannot update Kubernetes", { machine: boot.hostname, error });
    }
  }
}

/** The API server listens on loopback, so it cannot publish the endpoints of its own Service. */
async function publishApiServers(client: AdminClient, servers: readonly string[]): Promise<void> {
  await client.apply("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes", {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: { name: "kubernetes", labels: { "kubernetes.io/service-name": "kubernetes" } },
    addressType: "IPv4",
    endpoints: servers.map((server) => ({ addresses: [server.split(":")[0]] })),
    ports: [{ name: "https", port: Number(servers[0]?.split(":")[1]) }],
  });
}

/** Talos creates missing objects, and never updates or deletes one. */
async function createManifests({ config }: Boot, client: AdminClient): Promise<void> {
  for (const object of bootstrapObjects(config?.documents ?? [])) {
    const { name, namespace } = asTree(object.metadata);
    const path = (object.apiVersion === "v1" ? "/api/v1" : `/apis/${object.apiVersion}`) +
      `${namespace ? `/namespaces/${namespace}` : ""}/${object.kind}s`.toLowerCase();
    const found = await client.list(`${path}?fieldSelector=metadata.name=${name}`);
    if (found.length === 0) await client.apply(`${path}/${name}`, object);
  }
}
