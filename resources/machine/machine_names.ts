// SPDX-License-Identifier: AGPL-3.0-or-later

/** The names by which people call a machine. @module */

import type { MachineStatusSpec } from "../../proto/gen/omni/specs_pb.ts";

/** A name in the one spelling in which names are compared. */
export function plainName(text: string): string {
  const name = text.trim().toLowerCase().replace(/^\[(.*)\]$/, "$1").replace(/\.$/, "");
  if (!name.includes(":") || /[^\da-f:.]/.test(name)) return name;
  return URL.parse(`http://[${name}]`)?.hostname.slice(1, -1) ?? name;
}

/** Its host name with and without domain, and its addresses, as {@linkcode plainName} spells them. */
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
