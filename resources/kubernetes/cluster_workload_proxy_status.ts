// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterWorkloadProxyStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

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
