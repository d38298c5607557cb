// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NodeMetadataStatusSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/**
 * The labels and taints that the server sets on a worker's Node; the ID is the machine's UUID. Only
 * workers with taints or restricted labels have one.
 */
export const NodeMetadataStatus = defineResource({
  type: "NodeMetadataStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: NodeMetadataStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});
