// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts endpoints to and from the `struct sockaddr_in6` of a dual-stack UDP socket. @module */

import { formatIp } from "../../lib/lang/ip.ts";
import { addressKey, parseIpv4, parseIpv6 } from "../addresses.ts";
import { uint32 } from "../net/bytes.ts";
import type { UdpEndpoint } from "./udp.ts";
import { AF_INET6 } from "../system/linux.ts";

/** Size of the structure. */
export const SOCKET_ADDRESS_SIZE = 28;

const PORT_OFFSET = 2;
const ADDRESS_OFFSET = 8;
/** The prefix length of an IPv4-mapped address: ten bytes of 0x00 and two of 0xff. */
const MAPPED_SIZE = 12;

/** Encodes an endpoint. Returns `undefined` if its host is not an IP address. */
export function socketAddress({ hostname, port }: UdpEndpoint): Uint8Array | undefined {
  const bytes = new Uint8Array(SOCKET_ADDRESS_SIZE);
  new DataView(bytes.buffer).setUint16(0, AF_INET6, true);
  bytes[PORT_OFFSET] = port >> 8;
  bytes[PORT_OFFSET + 1] = port & 0xff;
  const ipv4 = parseIpv4(hostname);
  const address = ipv4 ?? parseIpv6(hostname);
  if (address === undefined) return undefined;
  if (ipv4 !== undefined) bytes.fill(0xff, ADDRESS_OFFSET + 10, ADDRESS_OFFSET + MAPPED_SIZE);
  bytes.set(address, ADDRESS_OFFSET + (ipv4 === undefined ? 0 : MAPPED_SIZE));
  return bytes;
}

/** The port of a structure at `offset`. */
export function portAt(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset + PORT_OFFSET] ?? 0) << 8) | (bytes[offset + PORT_OFFSET + 1] ?? 0);
}

function isMapped(bytes: Uint8Array, at: number): boolean {
  return uint32(bytes, at) === 0 && uint32(bytes, at + 4) === 0 && uint32(bytes, at + 8) === 0xffff;
}

/** Decodes the endpoint at `offset`. An IPv4-mapped address becomes plain IPv4. */
export function endpointAt(bytes: Uint8Array, offset: number): UdpEndpoint {
  const address = bytes.subarray(offset + ADDRESS_OFFSET, offset + ADDRESS_OFFSET + 16);
  const hostname = isMapped(address, 0)
    ? address.subarray(MAPPED_SIZE).join(".")
    : formatIp(address);
  return { hostname, port: portAt(bytes, offset) };
}

/** The size of the address cache. A full cache is cleared and fills again. */
const HOSTS_LIMIT = 20_000;

/** Creates an endpoint decoder that caches the text form of each address. */
export function createEndpointReader(): (bytes: Uint8Array, offset: number) => UdpEndpoint {
  const hostnames = new Map<number | string, string>();
  return (bytes, offset) => {
    const at = offset + ADDRESS_OFFSET;
    // IPv4 addresses use a numeric key, which avoids allocating a string per datagram.
    const key = isMapped(bytes, at) ? uint32(bytes, at + MAPPED_SIZE) | 0 : addressKey(bytes, at);
    let hostname = hostnames.get(key);
    if (hostname === undefined) {
      if (hostnames.size >= HOSTS_LIMIT) hostnames.clear();
      hostnames.set(key, hostname = endpointAt(bytes, offset).hostname);
    }
    return { hostname, port: portAt(bytes, offset) };
  };
}
