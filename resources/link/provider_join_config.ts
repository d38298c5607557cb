// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ProviderJoinConfigSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { FOR_ADMINS, ofProvider } from "../rights.ts";

/**
 * The secret with which a provider signs the tokens of its machines; the ID is the provider's.
 */
export const ProviderJoinConfig = defineResource({
  type: "ProviderJoinConfigs.omni.sidero.dev",
  namespace: "infra-provider",
  schema: ProviderJoinConfigSpecSchema,
  writer: "server/seed/providers.ts",
  rights: ofProvider("id", "read", FOR_ADMINS),
  access: "readOnly",
});
