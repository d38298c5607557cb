// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterTaintSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** Marks a cluster for which break-glass credentials were issued; the ID is the cluster's name. */
export const ClusterTaint = defineResource({
  type: "ClusterTaints.omni.sidero.dev",
  namespace: "default",
  schema: ClusterTaintSpecSchema,
  writer: "server/services/management/break_glass.ts",
  access: "readOnly",
  permissions: OF_CLUSTER,
});
