// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Nodes and static pods of the simulated cluster, as the server's watches cache them. @module */

import type {
  ObservedCluster,
  UnobservedCluster,
} from "../../../adapters/kubernetes/cluster_watches.ts";
import { listResources, putResource } from "../../../lib/cosi/typed.ts";
import { versionOfImage } from "../../../lib/lang/version.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../../resources/cluster/cluster_endpoint.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { CLUSTER, type World } from "../world/world.ts";

/** The cached objects, or the reason why there are none. */
export function observeCluster(
  world: World,
  cluster = CLUSTER,
): ObservedCluster | UnobservedCluster {
  const answers = world.machinesIn(cluster).some(({ isReachable, components }) =>
    isReachable && components?.servesApi
  );
  if (!answers || world.areWatchesBroken) return { error: "the Kubernetes API is not ready" };
  return {
    nodes: world.nodesIn(cluster).map(({ machine, components, lacksNetwork, readyMs }) => ({
      name: machine.nodeName,
      version: versionOfImage(components.postedKubeletImage) ?? "",
      isReady: components.isNodeReady,
      silentSinceMs: components.isNodeReady ? undefined : readyMs,
      skipsAudit: false,
      ...lacksNetwork && { pressure: ["NetworkUnavailable"] },
    })),
    pods: world.nodesIn(cluster).flatMap(({ machine: { nodeName: node }, components }) =>
      Object.entries(components.readNodeEvidence().pods).flatMap(([app, pod]) =>
        pod ? { node, app, version: versionOfImage(pod.image) ?? "", isReady: pod.isReady } : []
      )
    ),
  };
}

/** Stores the results of the watches and of the load balancer's health checks. */
export function reportClusters(world: World): Promise<void>[] {
  const names = listResources(world.state, Cluster).map(({ metadata }) => metadata.id);
  return [...new Set([CLUSTER, ...names])].map((name) => reportCluster(world, name));
}

async function reportCluster(world: World, id: string): Promise<void> {
  const seen = observeCluster(world, id);
  const own = { id, labels: { [LABEL_CLUSTER]: id } };
  await putResource(world.state, LoadBalancerStatus, {
    ...own,
    spec: { healthy: "nodes" in seen },
  });
  if ("error" in seen) return;
  const nodes = seen.nodes.map(({ name, version, isReady, pressure = [] }) => ({
    nodename: name,
    kubeletVersion: version,
    pressure: [...pressure],
    ready: isReady,
  }));
  const staticPods = [...Map.groupBy(seen.pods, ({ node }) => node)].map(([nodename, pods]) => ({
    nodename,
    staticPods: pods.map(({ app, version, isReady }) => ({ app, version, ready: isReady })),
  }));
  await putResource(world.state, KubernetesStatus, { ...own, spec: { nodes, staticPods } });
}
