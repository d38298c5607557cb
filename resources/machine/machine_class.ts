// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineClassSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_SERVER } from "../permissions.ts";

/** Selects machines by label, or requests them from a provider. */
export const MachineClass = defineResource({
  type: "MachineClasses.omni.sidero.dev",
  namespace: "default",
  schema: MachineClassSpecSchema,
  writer: "clients",
  permissions: OF_SERVER,
  access: writable(MachineClassSpecSchema, {
    reader: readBy("cluster.MachineSetNodeController"),
    fields: {
      matchLabels: readBy("cluster.MachineSetNodeController"),
      autoProvision: readBy("provider.MachineRequestSetController"),
    },
  }),
});
