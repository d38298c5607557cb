// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { InfraProviderHealthStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { relayedTo } from "../field_policy.ts";
import { ofProvider } from "../permissions.ts";

/** The heartbeat of a provider; the ID is the provider's ID. */
export const InfraProviderHealthStatus = defineResource({
  type: "InfraProviderHealthStatuses.omni.sidero.dev",
  namespace: "infra-provider-ephemeral",
  schema: InfraProviderHealthStatusSpecSchema,
  writer: "clients",
  permissions: ofProvider("id", "write"),
  access: writable(InfraProviderHealthStatusSpecSchema, relayedTo("users")),
  display: {
    printColumns: [{ name: "Last Heartbeat Timestamp", jsonPath: "{.lastheartbeattimestamp}" }, {
      name: "Error",
      jsonPath: "{.error}",
    }],
  },
  ephemeral: true,
});
