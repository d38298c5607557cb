// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the last observed Nodes and static pods of each cluster as its KubernetesStatus.
 *
 * @module
 */

import { defineCollector } from "../../lib/cosi/collector.ts";
import type { Controller } from "../../lib/cosi/controller.ts";
import { one } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";

function labelOf(labels: Readonly<Record<string, string>> = {}, key?: string): string {
  return key !== undefined && Object.hasOwn(labels, key) ? `${key}=${labels[key]}` : "";
}

export function kubernetesStatusController(
  { watches }: { readonly watches: ClusterWatches },
): Controller {
  return defineCollector({
    name: "kubernetes.StatusController",
    output: KubernetesStatus,
    inputs: { cluster: one(Cluster) },
    observe: (options) => watches.statusUpdates.read(options),
    plan: ({ id, value: { nodes, pods } }, { cluster }): Plan<typeof KubernetesStatus> => {
      const label = settingsOf(cluster?.metadata).failureDomain;
      return {
        kind: "write",
        labels: { [LABEL_CLUSTER]: id },
        spec: {
          nodes: nodes.map(({ name, version, isReady, skipsAudit, labels, pressure = [] }) => ({
            nodename: name,
            kubeletVersion: version,
            ready: isReady,
            skipAudit: skipsAudit,
            failureDomain: labelOf(labels, label),
            pressure: [...pressure],
          })),
          staticPods: [...Map.groupBy(pods, ({ node }) => node)].map(([nodename, ofNode]) => ({
            nodename,
            staticPods: ofNode.map(({ app, version, isReady }) => ({
              app,
              version,
              ready: isReady,
            })),
          })),
        },
      };
    },
  });
}
