// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells sites apart that reuse the same private addresses, by where their tunnels come from. @module */

import type { Found } from "../../../lib/cosi/inputs.ts";
import { parseIp, parsePeerIp } from "../../../lib/lang/ip.ts";
import type { Link } from "../../../resources/link/link.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";

/** The private networks that reach the server without NAT, and so share one address space. */
const ROUTED = "routed";

/** Identifies the network of a machine; absent if the source of its tunnel is unknown. */
export function networkOfMachine(
  link: Found<typeof Link>,
  status: Found<typeof MachineStatus>,
): string | undefined {
  const { virtualAddrport, remoteAddr = "", lastEndpoint = "" } = link?.spec ?? {};
  // A tunnel over gRPC has a made-up endpoint.
  const source = virtualAddrport ? remoteAddr : lastEndpoint;
  const ip = parsePeerIp(source) ?? parsePeerIp(source.replace(/^\[|\]?:\d+$/g, ""));
  if (ip === undefined) return undefined;
  // The machines of an IPv6 site have no NAT, and share a /64.
  if (ip.kind() === "ipv6") return ip.toByteArray().slice(0, 8).join(".");
  const isOwn = status?.spec.network?.addresses.some((prefix) => prefix.startsWith(`${ip}/`));
  return isOwn && ip.range() !== "unicast" ? ROUTED : `${ip}`;
}

/** Whether an address would be the same one in two networks. A public address is so everywhere. */
export function isSameNetwork(ip: string, a: string | undefined, b: string | undefined): boolean {
  return a === b || a === undefined || b === undefined || parseIp(ip)?.range() === "unicast";
}
