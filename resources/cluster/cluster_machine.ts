// SPDX-License-Identifier: AGPL-3.0-or-later

/** A member of a cluster, its identity and its status. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterMachineIdentitySpecSchema,
  ClusterMachineSpecSchema,
  ClusterMachineStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER, OF_MACHINE } from "../permissions.ts";

/** A machine that belongs to a cluster; the ID is the machine's UUID. */
export const ClusterMachine = defineResource({
  type: "ClusterMachines.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});

/** A machine's node name, addresses and etcd member; the ID is the machine's UUID. */
export const ClusterMachineIdentity = defineResource({
  type: "ClusterMachineIdentities.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineIdentitySpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Node Identity", jsonPath: "{.nodeidentity}" },
      { name: "Etcd Member ID", jsonPath: "{.etcdmemberid}" },
      { name: "Node Name", jsonPath: "{.nodename}" },
      { name: "Node IPs", jsonPath: "{.nodeips}" },
      { name: "Discovery Service Endpoint", jsonPath: "{.discoveryserviceendpoint}" },
    ],
  },
});

/** The stage and readiness of a machine in its cluster; the ID is the machine's UUID. */
export const ClusterMachineStatus = defineResource({
  type: "ClusterMachineStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Ready", jsonPath: "{.ready}" }, {
      name: "Stage",
      jsonPath: "{.stage}",
    }],
  },
});
