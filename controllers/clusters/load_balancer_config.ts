// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Assigns each cluster a port on the Kubernetes API load balancer and lists its control plane
 * endpoints.
 *
 * The port never changes, because it is part of every machine's configuration.
 *
 * @module
 */

import { WORKER_API_PORT } from "../../lib/base/tunnel.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { every, type FactsOf, type Input, many, one, quiet } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterEndpoint, LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { planRelease } from "../shared/release.ts";

/** The address and port range that the load balancers listen on. */
export interface BalancerAddresses {
  /** The server's address in the tunnel. */
  readonly address: string;
  readonly firstPort: number;
  readonly lastPort: number;
  /** Lower ports are given out last, so that they stay free for clusters from other servers. */
  readonly startPort?: number | undefined;
}

const ALL = quiet(every(LoadBalancerConfig));

/**
 * The cluster's own LoadBalancerConfig. All of them are read only while the cluster has no port.
 */
const BALANCERS: Input<typeof LoadBalancerConfig, readonly Resource<typeof LoadBalancerConfig>[]> =
  {
    mapped: ALL.mapped,
    read: async (cluster, reader) => {
      const own = await reader.find(LoadBalancerConfig, cluster.metadata.id);
      return own === undefined ? await ALL.read(cluster, reader) : [own];
    },
  };

const INPUTS = {
  endpoint: one(ClusterEndpoint),
  balancers: BALANCERS,
  machines: many(ClusterMachine, LABEL_CLUSTER),
};

/** The port of the Kubernetes API on a control plane. */
const KUBERNETES_PORT = 6443;

/** Creates the controller; one cluster at a time, so that no port is given twice. */
export function loadBalancerConfigController(addresses: BalancerAddresses): Controller {
  return defineController({
    name: "cluster.LoadBalancerConfigController",
    primary: Cluster,
    inputs: INPUTS,
    output: LoadBalancerConfig,
    concurrency: 1,
    plansTeardown: true,
    plan: (cluster, facts) => planLoadBalancerConfig(cluster, facts, addresses),
  });
}

/** Keeps the port of the cluster, or takes the lowest free one. */
export function planLoadBalancerConfig(
  cluster: Resource<typeof Cluster>,
  { endpoint, balancers, machines }: FactsOf<typeof INPUTS>,
  { address, firstPort, lastPort, startPort = firstPort }: BalancerAddresses,
): Plan<typeof LoadBalancerConfig> {
  const release = planRelease(cluster, machines.length);
  if (release !== undefined) return release;
  const current = balancers.find(({ metadata }) => metadata.id === cluster.metadata.id);
  const takenPorts = new Set(balancers.map(({ spec }) => Number(spec.bindPort)))
    .add(WORKER_API_PORT);
  // A cluster from another server keeps its endpoint, which has the same address in the tunnel.
  const own = settingsOf(cluster.metadata).endpoint?.split(`https://[${address}]:`);
  const wanted = Number(own?.[1]);
  const isFree = Number.isInteger(wanted) && wanted >= firstPort && wanted <= lastPort &&
    !takenPorts.has(wanted);
  const port = current?.spec.bindPort ??
    (isFree
      ? wanted
      : lowestFree(startPort, lastPort, takenPorts) ?? lowestFree(firstPort, lastPort, takenPorts));
  if (port === undefined) {
    return wait(ClusterReason.LoadBalancerPortsExhausted(firstPort, lastPort), {
      retryAfterMs: 30_000,
    });
  }
  const addresses = endpoint?.spec.managementAddresses ?? [];
  return {
    kind: "write",
    spec: {
      bindPort: String(port),
      siderolinkEndpoint: `https://[${address}]:${port}`,
      endpoints: addresses.map((upstream) => `[${upstream}]:${KUBERNETES_PORT}`),
    },
  };
}

function lowestFree(first: number, last: number, taken: ReadonlySet<number>): number | undefined {
  for (let port = first; port <= last; port++) if (!taken.has(port)) return port;
  return undefined;
}
