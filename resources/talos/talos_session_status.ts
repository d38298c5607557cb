// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { TalosSessionStatusSpecSchema } from "../../proto/gen/batuta/talos_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The status of the server's connection to a machine's Talos API; the ID is the machine's UUID. */
export const TalosSessionStatus = defineResource({
  type: "TalosSessionStatuses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: TalosSessionStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Connected", jsonPath: "{.connected}" },
      { name: "Last Error", jsonPath: "{.lasterror}" },
    ],
  },
  ephemeral: true,
});
