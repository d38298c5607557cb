// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The inventory and the state of a machine; the ID is its UUID. */
export const MachineStatus = defineResource({
  type: "MachineStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});
