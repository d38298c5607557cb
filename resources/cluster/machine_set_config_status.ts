// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineSetConfigStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** Whether the machines of a set may get a new configuration; the ID is the machine set's ID. */
export const MachineSetConfigStatus = defineResource({
  type: "MachineSetConfigStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineSetConfigStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});
