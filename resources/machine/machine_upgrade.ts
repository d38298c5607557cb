// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineUpgradeSpecSchema } from "../../proto/gen/batuta/upgrade_pb.ts";
import { OF_MACHINE } from "../rights.ts";

/** How a machine gets to the system that it shall run; the ID is the machine's UUID. */
export const MachineUpgrade = defineResource({
  type: "MachineUpgrades.batuta.altlinux.org",
  namespace: "default",
  schema: MachineUpgradeSpecSchema,
  writer: "nobody",
  rights: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Runs", jsonPath: "{.installed.version}" },
      { name: "Target", jsonPath: "{.target.version}" },
      { name: "Status", jsonPath: "{.status}" },
    ],
  },
});
