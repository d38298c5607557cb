// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the Services of each cluster that are annotated for the workload proxy. @module */

import { defineCollector } from "../../../lib/cosi/collector.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { ClusterWatches } from "../../../adapters/kubernetes/cluster_watches.ts";
import { KubernetesServices } from "../../../resources/kubernetes/services.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";

/** A size limit in characters, because anyone who can create a Service writes into the state. */
const MAX_LENGTH = 512 * 1024;
/** Exposed Services of a cluster. @limit Clusters */
const MAX_SERVICES = 200;

export function annotatedServicesController(
  { watches }: { readonly watches: ClusterWatches },
): Controller {
  return defineCollector({
    name: "kubernetes.ServicesController",
    output: KubernetesServices,
    observe: (options) => watches.serviceUpdates.read(options),
    plan: ({ id, value }): Plan<typeof KubernetesServices> => {
      let room = MAX_LENGTH;
      const services = value.slice(0, MAX_SERVICES).filter((each) =>
        (room -= JSON.stringify(each).length) >= 0
      );
      const waiting = KubernetesReason.TooManyExposedServices(
        services.length,
        value.length,
        MAX_SERVICES,
      );
      return {
        kind: "write",
        labels: { [LABEL_CLUSTER]: id },
        spec: { services },
        ...(services.length < value.length && { waiting }),
      };
    },
  });
}
