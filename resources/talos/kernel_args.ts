// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine's extra kernel arguments, and their status. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { KernelArgsSpecSchema, KernelArgsStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { FOR_OPERATORS, OF_MACHINE } from "../permissions.ts";

/** The desired extra kernel arguments of a machine; the ID is the machine's UUID. */
export const KernelArgs = defineResource({
  type: "KernelArgs.omni.sidero.dev",
  namespace: "default",
  schema: KernelArgsSpecSchema,
  writer: "clients",
  permissions: OF_MACHINE,
  access: writable(KernelArgsSpecSchema, {
    reader: readBy("config.SchematicConfigurationController"),
    fields: { args: readBy("config.SchematicConfigurationController") },
  }),
  display: {
    printColumns: [{ name: "Args", jsonPath: "{.args}" }],
  },
});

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
