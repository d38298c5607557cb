// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Kubernetes endpoint of a cluster and its load balancer. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterEndpointSpecSchema,
  LoadBalancerConfigSpecSchema,
  LoadBalancerStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** Tunnel addresses of a cluster's control plane machines; the ID is the cluster's name. */
export const ClusterEndpoint = defineResource({
  type: "ClusterEndpoints.omni.sidero.dev",
  namespace: "default",
  schema: ClusterEndpointSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Endpoints", jsonPath: "{.managementaddresses}" }],
  },
});

/** The port and the endpoints of a cluster's load balancer; the ID is the cluster's name. */
export const LoadBalancerConfig = defineResource({
  type: "LoadBalancerConfigs.omni.sidero.dev",
  namespace: "default",
  schema: LoadBalancerConfigSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/**
 * Whether a cluster's load balancer listens and has a healthy endpoint; the ID is the cluster's name.
 */
export const LoadBalancerStatus = defineResource({
  type: "LoadBalancerStatuses.omni.sidero.dev",
  namespace: "default",
  schema: LoadBalancerStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Healthy", jsonPath: "{.healthy}" }],
  },
});
