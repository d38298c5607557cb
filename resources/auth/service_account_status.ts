// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ServiceAccountStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_ACCOUNTS } from "../permissions.ts";

/** A service account and its keys; the ID is its login name. */
export const ServiceAccountStatus = defineResource({
  type: "ServiceAccountStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: ServiceAccountStatusSpecSchema,
  writer: "controller",
  permissions: OF_ACCOUNTS,
  access: "readOnly",
  ephemeral: true,
});
