// SPDX-License-Identifier: AGPL-3.0-or-later

/** The members of a cluster in the discovery service. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { ClusterAffiliatesSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { DiscoveryAffiliateDeleteTaskSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** The entries of machines in discovery services; the ID is the cluster's name. */
export const ClusterAffiliates = defineResource({
  type: "ClusterAffiliates.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterAffiliatesSpecSchema,
  writer: "controller",
  access: "hidden",
});

/** A pending deletion of a machine's entry from a discovery service. */
export const DiscoveryAffiliateDeleteTask = defineResource({
  type: "DiscoveryAffiliateDeleteTasks.omni.sidero.dev",
  namespace: "default",
  schema: DiscoveryAffiliateDeleteTaskSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Cluster ID", jsonPath: "{.clusterid}" }, {
      name: "Discovery Service Endpoint",
      jsonPath: "{.discoveryserviceendpoint}",
    }],
  },
});
