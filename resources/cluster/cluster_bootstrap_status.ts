// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterBootstrapStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** Whether etcd of a cluster was bootstrapped; the ID is the cluster's name. */
export const ClusterBootstrapStatus = defineResource({
  type: "ClusterBootstrapStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterBootstrapStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Bootstrapped", jsonPath: "{.bootstrapped}" }],
  },
});
