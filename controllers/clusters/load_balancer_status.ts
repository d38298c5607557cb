// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the Kubernetes API load balancer of every cluster that has a connected control plane.
 *
 * @module
 */

import type { BalancerEntry, BalancerHealth } from "../../balancer/balancer.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { derived, type FactsOf, one, outside } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import {
  ClusterEndpoint,
  LoadBalancerConfig,
  LoadBalancerStatus,
} from "../../resources/cluster/cluster_endpoint.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";

/** Starts and stops load balancers, and reports their health. */
export interface BalancerPort {
  put(id: string, entry: BalancerEntry): void;
  remove(id: string): void;
  health(id: string): BalancerHealth;
  onChange(listener: (id: string) => void, signal: AbortSignal): void;
}

function inputsOf(balancers: BalancerPort) {
  return {
    cluster: one(ClusterStatus),
    isShared: derived(
      { endpoint: one(ClusterEndpoint) },
      ({ endpoint }) => endpoint?.spec.ownAddresses !== undefined,
    ),
    health: outside((id) => balancers.health(id)),
  };
}

/** The inputs of the decision, besides the LoadBalancerConfig. */
export type LoadBalancerFacts = FactsOf<ReturnType<typeof inputsOf>>;

/** Starts, updates or stops a load balancer. */
export type BalancerAction =
  | { readonly kind: "put"; readonly entry: BalancerEntry }
  | { readonly kind: "remove" };

/** Creates the controller; the balancer closes before its configuration may be destroyed. */
export function loadBalancerStatusController(
  { balancers }: { readonly balancers: BalancerPort },
): Controller {
  return defineController({
    name: "cluster.LoadBalancerStatusController",
    actsWhileReadOnly: true,
    primary: LoadBalancerConfig,
    isEager: true,
    inputs: inputsOf(balancers),
    listen: (wake, signal) => balancers.onChange(wake, signal),
    output: LoadBalancerStatus,
    plan: planLoadBalancerStatus,
    act: ({ metadata: { id } }, action) => {
      if (action.kind === "put") balancers.put(id, action.entry);
      else balancers.remove(id);
      return Promise.resolve();
    },
    finalize: ({ metadata: { id } }) => Promise.resolve(balancers.remove(id)),
  });
}

/** Decides whether the load balancer runs, and reports its health. */
export function planLoadBalancerStatus(
  { metadata, spec }: Resource<typeof LoadBalancerConfig>,
  { cluster, isShared, health }: LoadBalancerFacts,
): Plan<typeof LoadBalancerStatus, BalancerAction> {
  const labels = { [LABEL_CLUSTER]: metadata.id };
  if (cluster?.spec.hasConnectedControlPlanes !== true) {
    return {
      kind: "write",
      labels,
      action: { kind: "remove" },
      spec: { stopped: true, healthy: false },
      waiting: ClusterReason.ControlPlaneDisconnected(),
    };
  }
  const entry = { port: Number(spec.bindPort), upstreams: spec.endpoints, isShared };
  const waiting = health.reason !== ""
    ? ClusterReason.KubernetesAPINotReady(health.reason)
    : health.sharedPortError && ClusterReason.WorkerPortUnavailable(health.sharedPortError);
  return {
    kind: "write",
    labels,
    action: { kind: "put", entry },
    spec: { stopped: health.stopped, healthy: health.healthy },
    ...waiting && { waiting },
  };
}
