// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses, formats and compares IP addresses and subnets, as strictly as Go's `net/netip`, which
 * Talos uses. The library alone would also accept forms such as `010.1` and `0x7f.0.0.1`.
 *
 * @module
 */

import ipaddr from "ipaddr.js";

export type IpAddress = ipaddr.IPv4 | ipaddr.IPv6;

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;

/** Parses an address without a zone; `undefined` if it is invalid. */
export function parseIp(text: string): IpAddress | undefined {
  if (IPV4.test(text)) return new ipaddr.IPv4(text.split(".").map(Number));
  // The URL parser is strict, and rewrites `::1.2.3.4`, which the library takes for IPv4-mapped.
  const url = /^[\da-f:.]+$/i.test(text) ? URL.parse(`http://[${text}]`) : null;
  return url === null ? undefined : ipaddr.IPv6.parse(url.hostname.slice(1, -1));
}

/** Whether a host is an address, not a name. */
export function isAddress(host: string): boolean {
  return parseIp(host) !== undefined;
}

/** Parses an address as a socket reports it: drops the zone, and unwraps an IPv4-mapped address. */
export function parsePeerIp(text: string): IpAddress | undefined {
  const ip = parseIp(text.replace(/%.*/, ""));
  return ip instanceof ipaddr.IPv6 && ip.isIPv4MappedAddress() ? ip.toIPv4Address() : ip;
}

/** Parses CIDR notation into the address, whose host bits may be set, and the prefix length. */
export function parsePrefix(text: string): [IpAddress, number] | undefined {
  const [, address = "", length] = /^([^/]+)\/(0|[1-9]\d{0,2})$/.exec(text) ?? [];
  const ip = parseIp(address);
  const isValid = ip !== undefined && Number(length) <= (ip.kind() === "ipv4" ? 32 : 128);
  return isValid ? [ip, Number(length)] : undefined;
}

/** Whether a subnet contains an address or the whole of another subnet; false for invalid texts. */
export function subnetContains(subnet: string, other: string): boolean {
  const [base, length = 0] = parsePrefix(subnet) ?? [];
  const [ip, otherLength] = parsePrefix(other) ?? [parseIp(other), Infinity];
  if (base === undefined || ip?.kind() !== base.kind()) return false;
  return length <= otherLength && ip.match(base, length);
}

/** The network address, broadcast address and mask of a valid IPv4 subnet in CIDR notation. */
export function describeIpv4Subnet(
  subnet: string,
): Record<"network" | "broadcast" | "mask", string> {
  const [, length] = ipaddr.IPv4.parseCIDR(subnet);
  return {
    network: ipaddr.IPv4.networkAddressFromCIDR(subnet).toString(),
    broadcast: ipaddr.IPv4.broadcastAddressFromCIDR(subnet).toString(),
    mask: ipaddr.IPv4.subnetMaskFromPrefixLength(length).toString(),
  };
}

/** The first address of a subnet, and the one after its last, if there is one. */
export function boundariesOfSubnet(subnet: string): string[] {
  const [ip] = parsePrefix(subnet) ?? [];
  if (ip === undefined) return [];
  const family = ip.kind() === "ipv4" ? ipaddr.IPv4 : ipaddr.IPv6;
  const first = family.networkAddressFromCIDR(subnet).toString();
  const last = family.broadcastAddressFromCIDR(subnet).toByteArray();
  const carry = last.findLastIndex((byte) => byte < 255);
  if (carry < 0) return [first];
  // A byte of 256 wraps around to 0.
  return [first, formatIp(Uint8Array.from(last, (byte, at) => at < carry ? byte : byte + 1))];
}

/** Formats the bytes of an address as RFC 5952 does; empty for an invalid length. */
export function formatIp(bytes: Uint8Array): string {
  return [4, 16].includes(bytes.length) ? ipaddr.fromByteArray([...bytes]).toString() : "";
}

/** The canonical form of an address, which may have a zone; `undefined` if it is invalid. */
export function canonicalAddress(text: string): string | undefined {
  const [, address = "", zone = ""] = /^([^%]*)(%.+)?$/s.exec(text) ?? [];
  const ip = parseIp(address);
  if (!(ip instanceof ipaddr.IPv6)) return zone === "" ? ip?.toString() : undefined;
  return ip.isIPv4MappedAddress() ? `::ffff:${ip.toIPv4Address()}${zone}` : `${ip}${zone}`;
}

/** The canonical form of an address with a prefix length, or `undefined`. */
export function canonicalPrefix(text: string): string | undefined {
  const prefix = parsePrefix(text);
  return prefix && `${canonicalAddress(prefix[0].toString())}/${prefix[1]}`;
}

/** The canonical form of an address with a port, or `undefined`. */
export function canonicalAddressPort(text: string): string | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(text);
  if (match === null || Number(match[3]) > 65_535) return undefined;
  const canonical = canonicalAddress(match[1] ?? match[2] ?? "");
  if (canonical === undefined) return undefined;
  const host = canonical.includes(":") ? `[${canonical}]` : canonical;
  return `${host}:${Number(match[3])}`;
}
