// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Node of a machine: the kubelet reports it, the controller manager notices a silent kubelet,
 * and Talos watches the result.
 *
 * @module
 */

import { talosMinor } from "../../lib/lang/version.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import { reachableApiServers } from "../network/api_routes.ts";
import { publishNodeStatus } from "../network/network.ts";
import { untilAny } from "../signal.ts";
import { publishStatus } from "../boot/status.ts";
import { REAL_MS, scaled, waitUpTo } from "../boot/timing.ts";
import type { ApiServerTrust, ClusterWorld } from "../world.ts";
import { wantedMetadataOf } from "./node_specs.ts";
import { hasPodNetwork } from "./cni.ts";
import { versionOf } from "./components.ts";
import { pressureOf } from "./node_faults.ts";
import type { NodeRecord, NodeSpec } from "./node_table.ts";
import type { KubeletSpec } from "./runtime.ts";

/** An API server that the kubelet reaches and trusts, and that accepts its client certificate. */
function usableApiServer(boot: Boot, cluster: ClusterWorld): ApiServerTrust | undefined {
  const trusted = boot.kubernetes.kubeletSpec?.acceptedCas ?? "";
  // Without a certificate the kubelet uses the bootstrap token.
  const { kubeletCa = "" } = boot.core.disk;
  const server = reachableApiServers(boot, cluster).find(({ issuingCa, acceptedCas }) =>
    trusted.includes(issuingCa) && acceptedCas.includes(kubeletCa)
  );
  return server !== undefined && cluster.etcd.hasQuorum() ? server : undefined;
}

/** Reports the Node for each kubelet process, until the machine loses power. */
export async function reportNode(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, kubernetes, signal } = boot;
  const wait = (condition: () => boolean): Promise<void> =>
    untilAny([core.changed, cluster.changed], condition, signal);
  for (;;) {
    await wait(() => kubernetes.kubelet !== undefined && !!usableApiServer(boot, cluster));
    const [{ kubelet }, server] = [kubernetes, usableApiServer(boot, cluster)];
    if (kubelet === undefined || server === undefined) continue;
    core.disk.kubeletCa ??= server.issuingCa;
    // A kubelet registers once. It reports to a restored etcd only after its restart.
    const { generation } = cluster.content;
    const hasStopped = (): boolean => kubernetes.kubelet !== kubelet;
    const isConnected = (): boolean =>
      !hasStopped() && cluster.content.generation === generation &&
      usableApiServer(boot, cluster) !== undefined;
    cluster.nodes.register(nodeOf(boot, kubelet.spec));
    while (!hasStopped()) {
      try {
        await postStatus(boot, cluster, kubelet.spec, isConnected);
      } finally {
        // A successor with the same name keeps reporting the Node.
        const node = cluster.nodes.find(kubelet.spec.nodeName);
        if (node?.spec.machineId === core.hardware.uuid) cluster.nodes.silence(node.spec.name);
      }
      await wait(() => hasStopped() || isConnected());
    }
  }
}

async function postStatus(
  boot: Boot,
  cluster: ClusterWorld,
  spec: KubeletSpec,
  isConnected: () => boolean,
): Promise<void> {
  const { core, kubernetes, signal } = boot;
  const { nodes, changed, objects } = cluster;
  const name = spec.nodeName;
  const post = (): void => {
    if (nodes.find(name) !== undefined) nodes.register(nodeOf(boot, spec));
  };
  /** Another machine with the same name reported the Node last, and has stopped. */
  const isAbandoned = (): boolean => {
    const node = nodes.find(name);
    return node?.silentSinceMs !== undefined && node.spec.machineId !== core.hardware.uuid;
  };
  if (nodes.find(name)?.silentSinceMs !== undefined) post();
  if (nodes.find(name)?.isReady === false) {
    if (await waitUpTo(boot, core.pace.nodeReadyMs, () => !isConnected(), [changed])) return;
  }
  while (isConnected()) {
    const [{ pods }, { config }] = [kubernetes, boot];
    const [isReady, { varPercent }] = [hasPodNetwork(cluster), core.quirks];
    post();
    if (nodes.find(name)?.isReady !== isReady) nodes.edit(name, { isReady });
    await untilAny(
      [core.changed, changed, objects.changed, nodes.changesOf(name)],
      () =>
        !isConnected() || isAbandoned() || kubernetes.pods !== pods || boot.config !== config ||
        core.quirks.varPercent !== varPercent || !isReady && hasPodNetwork(cluster),
      signal,
    );
  }
}

function nodeOf(boot: Boot, { nodeName, image }: KubeletSpec): NodeSpec {
  const { hardware } = boot.core;
  return {
    name: nodeName,
    machineId: hardware.uuid,
    bootId: boot.id,
    addresses: [hardware.address],
    ...wantedMetadataOf(boot),
    registersTaints: talosMinor(boot.version) >= 14,
    isControlPlane: isControlPlane(boot),
    kubeletVersion: versionOf(image),
    pressure: pressureOf(boot),
    osImage: `Talos (${boot.version})`,
    staticPods: [...boot.kubernetes.pods.values()],
  };
}

/** Talos's watch of its Node. While the API is unreachable, the last NodeStatus stays. */
export async function watchNode(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, kubernetes, signal } = boot;
  const { nodes, changed } = cluster;
  const find = () => nodes.find(kubernetes.kubeletSpec?.nodeName ?? "");
  let seen: NodeRecord | undefined;
  for (;;) {
    await untilAny(
      [core.changed, changed, nodes],
      () =>
        find() !== seen && core.disk.kubeletCa !== undefined && !!usableApiServer(boot, cluster),
      signal,
    );
    const before = seen;
    seen = find();
    publishNodeStatus(boot, seen, before);
    kubernetes.hasEndpoints = true;
    kubernetes.isNodeReady = seen?.isReady;
    publishStatus(boot);
  }
}

/** The controller manager marks a Node as Unknown once its kubelet was silent for the grace period. */
export async function monitorNodes(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, kubernetes, signal } = boot;
  const { nodes, changed } = cluster;
  const isWorking = (): boolean =>
    kubernetes.pods.get("kube-controller-manager")?.isServing === true &&
    cluster.apiServers.has(core.hardware.uuid) && cluster.etcd.hasQuorum();
  const graceMs = scaled(boot, REAL_MS.nodeGrace);
  for (;;) {
    await untilAny([core.changed, changed], isWorking, signal);
    const startedMs = core.clock.nowMs();
    const remainingMs = ({ silentSinceMs = 0 }: NodeRecord): number =>
      Math.max(silentSinceMs, startedMs) + graceMs - core.clock.nowMs();
    while (isWorking()) {
      for (const node of nodes.inGracePeriod()) {
        if (remainingMs(node) <= 0) nodes.edit(node.spec.name, { isReady: false, isUnknown: true });
      }
      const next = Math.min(...nodes.inGracePeriod().map(remainingMs));
      if (next < Infinity) await waitUpTo(boot, next, () => !isWorking(), [changed]);
      else {
        const mustCheck = (): boolean => !isWorking() || nodes.inGracePeriod().length > 0;
        await untilAny([core.changed, changed, nodes], mustCheck, signal);
      }
    }
  }
}
