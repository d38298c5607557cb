// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes a task for each discovery service entry that still has to be deleted. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { PlanMany } from "../../../lib/cosi/plan.ts";
import {
  ClusterAffiliates,
  DiscoveryAffiliateDeleteTask,
} from "../../../resources/kubernetes/discovery.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

export function affiliateDeleteTasksController(): Controller {
  return defineController({
    name: "kubernetes.AffiliateDeleteTasksController",
    primary: ClusterAffiliates,
    outputs: DiscoveryAffiliateDeleteTask,
    primaryLabel: LABEL_CLUSTER,
    keepsPrimary: false,
    plan: ({ spec }): PlanMany<typeof DiscoveryAffiliateDeleteTask> => ({
      kind: "write",
      // Omit the cluster ID: Readers can see tasks, and that ID is enough to delete any entry.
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
