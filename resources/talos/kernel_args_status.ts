// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KernelArgsStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { FOR_OPERATORS } from "../permissions.ts";

/** The current and desired kernel arguments of a machine; the ID is the machine's UUID. */
export const KernelArgsStatus = defineResource({
  type: "KernelArgsStatuses.omni.sidero.dev",
  namespace: "default",
  schema: KernelArgsStatusSpecSchema,
  writer: "controller",
  permissions: FOR_OPERATORS,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Args", jsonPath: "{.args}" },
      { name: "Current Args", jsonPath: "{.currentargs}" },
      { name: "Unmet Conditions", jsonPath: "{.unmetconditions}" },
      { name: "Current Cmdline", jsonPath: "{.currentcmdline}" },
    ],
  },
});
