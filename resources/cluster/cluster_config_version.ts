// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterConfigVersionSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/**
 * The version contract under which a cluster's configurations are generated. It changes only on request.
 */
export const ClusterConfigVersion = defineResource({
  type: "ClusterConfigVersions.omni.sidero.dev",
  namespace: "default",
  schema: ClusterConfigVersionSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});
