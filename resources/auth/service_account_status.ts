// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ServiceAccountStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_ACCOUNTS } from "../rights.ts";

/** An account of a program with its keys; the ID is the identity's. */
export const ServiceAccountStatus = defineResource({
  type: "ServiceAccountStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: ServiceAccountStatusSpecSchema,
  writer: "controller",
  rights: OF_ACCOUNTS,
  access: "readOnly",
  display: { displayType: "ServiceAccountStatus" },
  ephemeral: true,
});
