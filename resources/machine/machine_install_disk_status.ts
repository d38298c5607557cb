// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineInstallDiskStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The selected install disk, and why other disks were rejected; the ID is the machine's UUID. */
export const MachineInstallDiskStatus = defineResource({
  type: "MachineInstallDiskStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineInstallDiskStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Disk", jsonPath: "{.disk}" }, {
      name: "Message",
      jsonPath: "{.message}",
    }],
  },
});
