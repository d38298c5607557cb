// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { BackendStatusSpecSchema } from "../../proto/gen/batuta/status_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** The health of the state store and the server's disks; the ID is `backend`. */
export const BackendStatus = defineResource({
  type: "BackendStatuses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: BackendStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Kind", jsonPath: "{.kind}" },
      { name: "Healthy", jsonPath: "{.healthy}" },
    ],
  },
  ephemeral: true,
});
