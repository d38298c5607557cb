// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the tunnel addresses of a cluster's control planes. @module */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import { type FactsOf, many } from "../../lib/cosi/inputs.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterEndpoint } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";

const INPUTS = {
  controlPlanes: many(ClusterMachineStatus, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }),
};

export function clusterEndpointController(): Controller {
  return defineController({
    name: "cluster.ClusterEndpointController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterEndpoint,
    plan: planClusterEndpoint,
  });
}

/**
 * Collects the addresses in the order of the machines' IDs. An API server whose member has left etcd
 * accepts requests and never answers, so a leaving machine is listed only if no other is ready.
 */
export function planClusterEndpoint(
  _cluster: Resource<typeof Cluster>,
  { controlPlanes }: FactsOf<typeof INPUTS>,
): Plan<typeof ClusterEndpoint> {
  const staying = controlPlanes.filter(({ spec }) => !spec.isRemoved);
  const serving = staying.some(({ spec }) => spec.ready) ? staying : controlPlanes;
  const addresses = serving.map(({ spec }) => spec.managementAddress);
  return {
    kind: "write",
    spec: { managementAddresses: addresses.filter((address) => address !== "") },
  };
}
