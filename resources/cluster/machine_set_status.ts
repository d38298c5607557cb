// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineSetStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** The phase, readiness and machine counts of a set; the ID is the machine set's. */
export const MachineSetStatus = defineResource({
  type: "MachineSetStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineSetStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});
