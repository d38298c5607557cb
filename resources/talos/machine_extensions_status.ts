// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineExtensionsStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The installation status of a machine's system extensions; the ID is the machine's UUID. */
export const MachineExtensionsStatus = defineResource({
  type: "MachineExtensionsStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineExtensionsStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Extensions", jsonPath: "{.extensions}" }],
  },
});
