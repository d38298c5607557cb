// SPDX-License-Identifier: AGPL-3.0-or-later

/** An infrastructure provider and its health. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  InfraProviderCombinedStatusSpecSchema,
  InfraProviderHealthStatusSpecSchema,
  InfraProviderSpecSchema,
  InfraProviderStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER, ofProvider } from "../permissions.ts";
import { writable } from "../access.ts";
import { readBy, relayedTo } from "../field_policy.ts";

/** A registered infrastructure provider; the ID is the provider's ID. */
export const InfraProvider = defineResource({
  type: "InfraProviders.omni.sidero.dev",
  namespace: "infra-provider",
  schema: InfraProviderSpecSchema,
  writer: "clients",
  permissions: ofProvider("id", "read", { read: "Reader", write: "Admin" }),
  access: writable(InfraProviderSpecSchema, {
    reader: readBy("provider.CombinedStatusController"),
    fields: {},
  }),
});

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

/** A provider's description and health; the ID is the provider's ID. */
export const InfraProviderCombinedStatus = defineResource({
  type: "InfraProviderCombinedStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: InfraProviderCombinedStatusSpecSchema,
  writer: "controller",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Name", jsonPath: "{.name}" },
      { name: "Description", jsonPath: "{.description}" },
      { name: "Version", jsonPath: "{.version}" },
      { name: "Connected", jsonPath: "{.health.connected}" },
    ],
  },
  ephemeral: true,
});
