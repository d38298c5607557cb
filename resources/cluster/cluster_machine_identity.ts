// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterMachineIdentitySpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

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
