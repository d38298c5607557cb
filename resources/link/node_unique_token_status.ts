// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { NodeUniqueTokenStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** Whether a machine has a node token and stores it persistently; the ID is the machine's UUID. */
export const NodeUniqueTokenStatus = defineResource({
  type: "NodeUniqueTokenStatuses.omni.sidero.dev",
  namespace: "default",
  schema: NodeUniqueTokenStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});
