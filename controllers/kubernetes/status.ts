// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the last observed Nodes and static pods of each cluster as its KubernetesStatus.
 *
 * @module
 */

import { defineCollector } from "../../lib/cosi/collector.ts";
import type { Controller } from "../../lib/cosi/controller.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";

export function kubernetesStatusController(
  { watches }: { readonly watches: ClusterWatches },
): Controller {
  return defineCollector({
    name: "kubernetes.StatusController",
    output: KubernetesStatus,
    observe: (options) => watches.statusUpdates.read(options),
    plan: ({ id, value: { nodes, pods } }): Plan<typeof KubernetesStatus> => ({
      kind: "write",
      labels: { [LABEL_CLUSTER]: id },
      spec: {
        nodes: nodes.map(({ name, version, isReady, skipsAudit }) => ({
          nodename: name,
          kubeletVersion: version,
          ready: isReady,
          skipAudit: skipsAudit,
        })),
        staticPods: [...Map.groupBy(pods, ({ node }) => node)].map(([nodename, ofNode]) => ({
          nodename,
          staticPods: ofNode.map(({ app, version, isReady }) => ({ app, version, ready: isReady })),
        })),
      },
    }),
  });
}
