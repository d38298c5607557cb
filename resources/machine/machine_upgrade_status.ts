// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineUpgradeStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The progress of a machine's Talos upgrade; the ID is the machine's UUID. */
export const MachineUpgradeStatus = defineResource({
  type: "MachineUpgradeStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineUpgradeStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Schematic ID", jsonPath: "{.schematicid}" },
      { name: "Talos Version", jsonPath: "{.talosversion}" },
      { name: "Phase", jsonPath: "{.phase}" },
      { name: "Status", jsonPath: "{.status}" },
      { name: "Error", jsonPath: "{.error}" },
    ],
  },
});
