// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { DiscoveryAffiliateSpecSchema } from "../../proto/gen/batuta/discovery_pb.ts";

/** An entry of the embedded discovery service, stored so that it survives a restart. */
export const DiscoveryAffiliate = defineResource({
  type: "DiscoveryAffiliates.batuta.altlinux.org",
  namespace: "default",
  schema: DiscoveryAffiliateSpecSchema,
  writer: "server/machine_services/discovery/persistence.ts",
  access: "hidden",
});
