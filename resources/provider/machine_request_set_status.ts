// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineRequestSetStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** The progress of a MachineRequestSet; the ID is the set's ID. */
export const MachineRequestSetStatus = defineResource({
  type: "MachineRequestSetStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineRequestSetStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
});
