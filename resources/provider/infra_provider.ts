// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { InfraProviderSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { ofProvider } from "../rights.ts";

/** A provider that may serve machine requests; the ID is the provider's. */
export const InfraProvider = defineResource({
  type: "InfraProviders.omni.sidero.dev",
  namespace: "infra-provider",
  schema: InfraProviderSpecSchema,
  writer: "server/seed/providers.ts",
  rights: ofProvider("id", "read"),
  access: "readOnly",
});
