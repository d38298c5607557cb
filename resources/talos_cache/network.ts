// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cached Talos resources about a machine's network. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  AddressSpecSpecSchema,
  AddressStatusSpecSchema,
  HostnameStatusSpecSchema,
  LinkStatusSpecSchema,
  NodeAddressSpecSchema,
  ResolverStatusSpecSchema,
  RouteStatusSpecSchema,
} from "../../proto/gen/talos/resource/network_pb.ts";
import { READABLE } from "./access.ts";

/** An address on a network interface of the machine. */
export const TalosAddressStatus = defineResource({
  type: "AddressStatuses.net.talos.dev",
  schema: AddressStatusSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Address", jsonPath: "{.address}" }, {
      name: "Link",
      jsonPath: "{.linkName}",
    }],
  },
});

/** The host name of the machine; the ID ends in `hostname`. */
export const TalosHostnameStatus = defineResource({
  type: "HostnameStatuses.net.talos.dev",
  schema: HostnameStatusSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Hostname", jsonPath: "{.hostname}" }, {
      name: "Domainname",
      jsonPath: "{.domainname}",
    }],
  },
});

/** A network interface of the machine, without the keys of tunnels; the ID ends in its name. */
export const TalosLinkStatus = defineResource({
  type: "LinkStatuses.net.talos.dev",
  schema: LinkStatusSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Alias", jsonPath: "{.alias}" },
      { name: "Type", jsonPath: "{.type}" },
      { name: "Kind", jsonPath: "{.kind}" },
      { name: "Hw Addr", jsonPath: "{.hardwareAddr}" },
      { name: "Oper State", jsonPath: "{.operationalState}" },
      { name: "Link State", jsonPath: "{.linkState}" },
    ],
  },
});

/** Addresses of the machine by use: `current`, `default`, `routed` and others. */
export const TalosNodeAddress = defineResource({
  type: "NodeAddresses.net.talos.dev",
  schema: NodeAddressSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Addresses", jsonPath: "{.addresses}" }, {
      name: "SortAlgorithm",
      jsonPath: "{.sortAlgorithm}",
    }],
  },
});

/** The name servers of the machine. */
export const TalosResolverStatus = defineResource({
  type: "ResolverStatuses.net.talos.dev",
  schema: ResolverStatusSpecSchema,
  ...READABLE,
  display: {
    printColumns: [{ name: "Resolvers", jsonPath: "{.dnsServers}" }, {
      name: "Search Domains",
      jsonPath: "{.searchDomains}",
    }],
  },
});

/** A route of the machine. */
export const TalosRouteStatus = defineResource({
  type: "RouteStatuses.net.talos.dev",
  schema: RouteStatusSpecSchema,
  ...READABLE,
  display: {
    printColumns: [
      { name: "Destination", jsonPath: "{.dst}" },
      { name: "Gateway", jsonPath: "{.gateway}" },
      { name: "Link", jsonPath: "{.outLinkName}" },
      { name: "Metric", jsonPath: "{.priority}" },
    ],
  },
});

/** An address that Talos wants a link to have, and whether it is configured or leased. */
export const TalosAddressSpec = defineResource({
  type: "AddressSpecs.net.talos.dev",
  schema: AddressSpecSpecSchema,
  ...READABLE,
});
