// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NodeAddressSpecSchema } from "../../proto/gen/talos/resource/network_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** Addresses of the machine by use: `current`, `default`, `routed` and others. */
export const TalosNodeAddress = defineResource({
  type: "NodeAddresses.net.talos.dev",
  namespace: "talos-mirror",
  schema: NodeAddressSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    displayType: "NodeAddress",
    printColumns: [{ name: "Addresses", jsonPath: "{.addresses}" }, {
      name: "SortAlgorithm",
      jsonPath: "{.sortAlgorithm}",
    }],
  },
});
