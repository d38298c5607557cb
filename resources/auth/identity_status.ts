// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { IdentityStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** An identity with its role and last activity; the ID is the identity's. */
export const IdentityStatus = defineResource({
  type: "IdentityStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: IdentityStatusSpecSchema,
  writer: "controller",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Role", jsonPath: "{.role}" }, {
      name: "Last Active",
      jsonPath: "{.lastactive}",
    }],
  },
  ephemeral: true,
});
