// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the addresses of a cluster's control planes: in the tunnel, and their own. @module */

import { isDeepStrictEqual } from "node:util";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import {
  derived,
  type FactsOf,
  many,
  narrowed,
  onDemand,
  one,
  quiet,
  unread,
} from "../../lib/cosi/inputs.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterEndpoint } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { EtcdDefragmentationStatus } from "../../resources/cluster/etcd_database.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMove } from "../../resources/cluster/handover.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { listOwnAddresses, OWN_ADDRESS_SOURCES } from "./own_addresses.ts";
import { listBalancedControlPlanes } from "../shared/api_servers.ts";

const CONTROL_PLANE = { [LABEL_CONTROL_PLANE_ROLE]: "" };

const INPUTS = {
  controlPlanes: many(ClusterMachineStatus, LABEL_CLUSTER, CONTROL_PLANE),
  defragmentation: narrowed(EtcdDefragmentationStatus, (spec) => spec?.run?.machine),
  ownAddresses: derived({
    version: one(ClusterConfigVersion),
    current: quiet(one(ClusterEndpoint)),
    /** Written before the Cluster. */
    move: quiet(one(ClusterMove)),
    nodes: many(MachineSetNode, LABEL_CLUSTER, CONTROL_PLANE),
    reported: unread(many(MachineStatus, LABEL_CLUSTER)),
    state: onDemand(...OWN_ADDRESS_SOURCES),
  }, ({ version, current, move, nodes, state }) => {
    const stored = current?.spec.ownAddresses;
    // The list outlasts the setting, because workers use it until they are reconfigured.
    if (stored === undefined && !version?.spec.bootsWithoutServer) return undefined;
    const known = { ...move?.spec.pinned?.ownAddresses, ...stored?.byMachine };
    const byMachine = listOwnAddresses(nodes.map(({ metadata }) => metadata), known, state);
    const hasChanged = !isDeepStrictEqual(byMachine, { ...stored?.byMachine });
    return { byMachine, bypassesRollouts: hasChanged || stored?.bypassesRollouts === true };
  }),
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

/** Collects the addresses in the order of the machines' IDs. */
export function planClusterEndpoint(
  _cluster: Resource<typeof Cluster>,
  { controlPlanes, defragmentation, ownAddresses }: FactsOf<typeof INPUTS>,
): Plan<typeof ClusterEndpoint> {
  const addresses = listBalancedControlPlanes(controlPlanes, defragmentation?.spec.run?.machine)
    .map(({ spec }) => spec.managementAddress);
  return {
    kind: "write",
    spec: {
      managementAddresses: addresses.filter((address) => address !== ""),
      ...ownAddresses && { ownAddresses },
    },
  };
}
