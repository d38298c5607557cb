// SPDX-License-Identifier: AGPL-3.0-or-later

/** Services that the workload proxy exposes. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterWorkloadProxyStatusSpecSchema,
  ExposedServiceSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER, OF_CLUSTER } from "../permissions.ts";
import { KubernetesServicesSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";

/** A service of a cluster that is reachable through the server. */
export const ExposedService = defineResource({
  type: "ExposedServices.omni.sidero.dev",
  namespace: "default",
  schema: ExposedServiceSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Port", jsonPath: "{.port}" },
      { name: "Label", jsonPath: "{.label}" },
      { name: "URL", jsonPath: "{.url}" },
      { name: "Error", jsonPath: "{.error}" },
      { name: "Has Explicit Alias", jsonPath: "{.hasexplicitalias}" },
    ],
  },
});

/** The Services that are annotated to be exposed; the ID is the cluster's name. */
export const KubernetesServices = defineResource({
  type: "KubernetesServices.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesServicesSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** How many services of a cluster are exposed; the ID is the cluster's name. */
export const ClusterWorkloadProxyStatus = defineResource({
  type: "ClusterWorkloadProxyStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterWorkloadProxyStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Num Exposed Services", jsonPath: "{.numexposedservices}" }],
  },
});
