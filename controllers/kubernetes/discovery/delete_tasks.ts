// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the entries that a discovery service has not given up yet. @module */

import { type Controller, defineController } from "../../../cosi/controller.ts";
import type { PlanMany } from "../../../cosi/plan.ts";
import { ClusterAffiliates } from "../../../resources/kubernetes/cluster_affiliates.ts";
import { DiscoveryAffiliateDeleteTask } from "../../../resources/kubernetes/discovery_affiliate_delete_task.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

/** Creates the controller. */
export function affiliateDeleteTasksController(): Controller {
  return defineController({
    name: "kubernetes.AffiliateDeleteTasksController",
    primary: ClusterAffiliates,
    outputs: DiscoveryAffiliateDeleteTask,
    primaryLabel: LABEL_CLUSTER,
    keepsPrimary: false,
    plan: ({ spec }): PlanMany<typeof DiscoveryAffiliateDeleteTask> => ({
      kind: "write",
      // Without the cluster's ID: Readers see tasks, and it is all that removing any entry takes.
      outputs: new Map(
        Object.entries(spec.affiliates).filter(([, { leftMs }]) => leftMs > 0).map((
          [id, { endpoints }],
        ) => [id, {
          spec: {
            discoveryServiceEndpoint: endpoints[0] ?? "",
            discoveryServiceEndpoints: endpoints,
          },
        }]),
      ),
    }),
  });
}
