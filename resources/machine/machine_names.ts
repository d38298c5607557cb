// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists and normalizes the host names and IP addresses by which users can refer to a machine.
 *
 * @module
 */

import { subnetContains } from "../../lib/lang/ip.ts";
import type { MachineStatusSpec } from "../../proto/gen/omni/specs_pb.ts";

/** Normalizes a host name or an address for comparison. */
export function plainName(text: string): string {
  const name = text.trim().toLowerCase().replace(/^\[(.*)\]$/, "$1").replace(/\.$/, "");
  if (!name.includes(":") || /[^\da-f:.]/.test(name)) return name;
  return URL.parse(`http://[${name}]`)?.hostname.slice(1, -1) ?? name;
}

/**
 * A machine's host name with and without domain, and its addresses, normalized by {@linkcode
 * plainName}.
 */
export function namesOfMachine({ network, managementAddress }: MachineStatusSpec): string[] {
  const { hostname = "", domainname = "", addresses = [] } = network ?? {};
  return [
    hostname,
    `${hostname}.${domainname}`,
    managementAddress,
    ...addresses.map((prefix) => prefix.replace(/\/\d+$/, "")),
  ]
    .map(plainName).filter((name) => name !== "");
}

const LOCAL_ADDRESS = /^(?:127\.|169\.254\.|fe80:|::1$)/;

/**
 * The machine's IP addresses, except loopback, link-local and tunnel addresses. The one in a
 * default gateway's subnet comes first, because a machine also reports pod addresses.
 */
export function listAddresses({ network, managementAddress }: MachineStatusSpec): string[] {
  const usable = new Set<string>();
  let main: string | undefined;
  for (const prefix of network?.addresses ?? []) {
    const slash = prefix.indexOf("/");
    const address = slash < 0 ? prefix : prefix.slice(0, slash);
    if (address === managementAddress || LOCAL_ADDRESS.test(address)) continue;
    usable.add(address);
    if (network?.defaultGateways.some((gateway) => subnetContains(prefix, gateway))) {
      main ??= address;
    }
  }
  return main !== undefined && usable.delete(main) ? [main, ...usable] : [...usable];
}

/** The machine's main IP address. */
export function findMainAddress(spec: MachineStatusSpec): string | undefined {
  return listAddresses(spec)[0];
}
