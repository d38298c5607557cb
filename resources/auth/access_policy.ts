// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { AccessPolicySpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { refusedType } from "../access.ts";
import { OF_ACCOUNTS } from "../rights.ts";

/** The ID of the one policy that counts. */
export const ACCESS_POLICY_ID = "access-policy";

/** Who may do what, by cluster; one resource. */
export const AccessPolicy = defineResource({
  type: "AccessPolicies.omni.sidero.dev",
  namespace: "default",
  schema: AccessPolicySpecSchema,
  writer: "nobody",
  rights: OF_ACCOUNTS,
  access: refusedType(
    "is not supported yet: this server does not ask who calls, and protects its API by who reaches it",
  ),
  display: { displayType: "AccessPolicy" },
});
