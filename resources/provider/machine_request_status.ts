// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { MachineRequestStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { relayedTo } from "../field_policy.ts";
import { ofProvider } from "../permissions.ts";

/** A provider's report about a machine request; the ID is the request's ID. */
export const MachineRequestStatus = defineResource({
  type: "MachineRequestStatuses.omni.sidero.dev",
  namespace: "infra-provider",
  schema: MachineRequestStatusSpecSchema,
  writer: "clients",
  permissions: ofProvider("label", "write"),
  access: writable(MachineRequestStatusSpecSchema, relayedTo("users")),
});
