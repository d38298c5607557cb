// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineRequestSetStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER } from "../rights.ts";

/** How far a set of machine requests is; the ID is the set's. */
export const MachineRequestSetStatus = defineResource({
  type: "MachineRequestSetStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineRequestSetStatusSpecSchema,
  writer: "controller",
  rights: OF_SERVER,
  access: "readOnly",
  display: { displayType: "MachineRequestSetStatus" },
});
