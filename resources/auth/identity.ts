// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { IdentitySpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** The login name of an account; the ID is that name. */
export const Identity = defineResource({
  type: "Identities.omni.sidero.dev",
  namespace: "default",
  schema: IdentitySpecSchema,
  writer: "access/accounts/users.ts",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
});
