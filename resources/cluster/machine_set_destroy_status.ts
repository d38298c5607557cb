// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { DestroyStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** The progress of a machine set's deletion; the ID is the machine set's ID. */
export const MachineSetDestroyStatus = defineResource({
  type: "MachineSetDestroyStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: DestroyStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Phase", jsonPath: "{.phase}" }],
  },
  ephemeral: true,
});
