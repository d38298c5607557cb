// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts the clusters' load balancers. Their ports open before the workers' tunnels, and close
 * after them: after a few refused connections, Talos's KubePrism avoids a port for up to a minute,
 * which makes a worker without another route NotReady. An unanswered connection counts after 15 s.
 *
 * @module
 */

import { type Balancers, createBalancers } from "../../balancer/balancer.ts";
import { planLoadBalancerStatus } from "../../controllers/clusters/load_balancer_status.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { WORKER_API_PORT } from "../../lib/base/tunnel.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { ClusterEndpoint, LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { clusterAt } from "../join/machine_at.ts";
import type { Context } from "./context.ts";
import type { KubernetesAccess } from "./kubernetes_access.ts";
import type { MachineChannel } from "./machine_channel.ts";

/** Must run before the controllers, which add the workers to the tunnel. */
export function startBalancers(
  { log, cleanup }: Context,
  state: StateCore,
  { tunnel, afterTunnel }: Pick<MachineChannel, "tunnel" | "afterTunnel">,
  { check, isSteady }: KubernetesAccess,
  clock: Clock,
): Balancers {
  const shared = { port: WORKER_API_PORT, idOf: (address: string) => clusterAt(state, address) };
  const balancers = createBalancers({ net: tunnel.net, clock, log, check, isSteady, shared });
  cleanup.defer(() => balancers.disconnect());
  afterTunnel.defer(() => balancers.close());
  for (const config of listResources(state, LoadBalancerConfig)) {
    const { id, phase } = config.metadata;
    const plan = planLoadBalancerStatus(config, {
      cluster: peekResource(state, ClusterStatus, id),
      isShared: peekResource(state, ClusterEndpoint, id)?.spec.ownAddresses !== undefined,
      health: balancers.health(id),
    });
    if (phase === "running" && plan.kind === "write" && plan.action?.kind === "put") {
      balancers.put(id, plan.action.entry);
    }
  }
  return balancers;
}
