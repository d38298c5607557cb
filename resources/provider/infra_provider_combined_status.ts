// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { InfraProviderCombinedStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_SERVER } from "../permissions.ts";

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
