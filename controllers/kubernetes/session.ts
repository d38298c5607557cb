// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts and stops the watches on each cluster's Kubernetes API, depending on its availability.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { one, quiet } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  LoadBalancerConfig,
  LoadBalancerStatus,
} from "../../resources/cluster/cluster_endpoint.ts";
import { KubernetesServices } from "../../resources/kubernetes/services.ts";
import { KubernetesSession } from "../../resources/kubernetes/session.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";

/** Creates the controller. The cached Kubernetes status is deleted before the cluster. */
export function kubernetesSessionController(
  { watches }: { readonly watches: ClusterWatches },
): Controller {
  return defineController({
    name: "kubernetes.SessionController",
    actsWhileReadOnly: true,
    primary: LoadBalancerConfig,
    isEager: true,
    inputs: {
      cluster: one(Cluster),
      balancer: one(LoadBalancerStatus),
      current: quiet(one(KubernetesSession)),
      status: one(KubernetesStatus),
      services: one(KubernetesServices),
    },
    output: KubernetesSession,
    plan: (
      { spec },
      { cluster, balancer },
    ): Plan<typeof KubernetesSession, Parameters<ClusterWatches["follow"]>[1]> => {
      if (cluster?.metadata.phase !== "running") {
        return { kind: "destroy", reason: "the cluster is being removed" };
      }
      const isServing = balancer?.spec.healthy === true;
      const withServices = cluster.spec.features?.enableWorkloadProxy === true;
      return {
        kind: "write",
        spec: { endpoints: isServing ? spec.endpoints : [], withServices },
        action: { isServing, withServices },
      };
    },
    act: ({ metadata: { id }, spec }, action, { facts: { current } }) => {
      if (current?.spec.endpoints.some((each) => !spec.endpoints.includes(each))) {
        watches.reconnect(id);
      }
      return Promise.resolve(watches.follow(id, action));
    },
    finalize: ({ metadata: { id } }, { facts: { status, services } }) => {
      watches.forget(id);
      return Promise.resolve(
        (status ?? services) &&
          wait(ClusterReason.DeletingDependents("the cached Kubernetes status")),
      );
    },
  });
}
