// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ResolverStatusSpecSchema } from "../../proto/gen/talos/resource/network_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The name servers of the machine. */
export const TalosResolverStatus = defineResource({
  type: "ResolverStatuses.net.talos.dev",
  namespace: "talos-mirror",
  schema: ResolverStatusSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    displayType: "ResolverStatus",
    printColumns: [{ name: "Resolvers", jsonPath: "{.dnsServers}" }, {
      name: "Search Domains",
      jsonPath: "{.searchDomains}",
    }],
  },
});
