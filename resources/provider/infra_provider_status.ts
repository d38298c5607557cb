// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { InfraProviderStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { relayedTo } from "../field_policy.ts";
import { ofProvider } from "../permissions.ts";

/** A provider's name, icon and data schema; the ID is the provider's ID. */
export const InfraProviderStatus = defineResource({
  type: "InfraProviderStatuses.omni.sidero.dev",
  namespace: "infra-provider",
  schema: InfraProviderStatusSpecSchema,
  writer: "clients",
  permissions: ofProvider("id", "write"),
  access: writable(InfraProviderStatusSpecSchema, relayedTo("users")),
  display: {
    printColumns: [{ name: "Name", jsonPath: "{.name}" }, {
      name: "Description",
      jsonPath: "{.description}",
    }, { name: "Version", jsonPath: "{.version}" }],
  },
});
