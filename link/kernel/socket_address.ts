// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts endpoints to and from the kernel's `struct sockaddr_in` and `struct sockaddr_in6`.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { formatIp } from "../../lib/lang/ip.ts";
import { parseIpv4, parseIpv6 } from "../addresses.ts";
import { formatEndpoint, type UdpEndpoint } from "../udp/udp.ts";
import { viewOf } from "./netlink.ts";
import { AF_INET6 } from "../system/linux.ts";

const AF_INET = 2;
const IPV4_SIZE = 16;
const IPV6_SIZE = 28;

/**
 * Encodes an endpoint as a socket address.
 *
 * @throws CodedError `invalidArgument` if its host is not an IP address.
 */
export function encodeSocketAddress(endpoint: UdpEndpoint): Uint8Array {
  const ipv4 = parseIpv4(endpoint.hostname);
  const address = ipv4 ?? parseIpv6(endpoint.hostname);
  if (address === undefined) {
    const text = formatEndpoint(endpoint);
    throw new CodedError(
      "invalidArgument",
      `Cannot use WireGuard endpoint "${text}": it has no address (its host must be an IPv4 or IPv6 address)`,
    );
  }
  const bytes = new Uint8Array(ipv4 === undefined ? IPV6_SIZE : IPV4_SIZE);
  const view = viewOf(bytes);
  view.setUint16(0, ipv4 === undefined ? AF_INET6 : AF_INET, true);
  view.setUint16(2, endpoint.port);
  bytes.set(address, ipv4 === undefined ? 8 : 4);
  return bytes;
}

/**
 * Decodes a socket address. Returns `undefined` unless it is IPv4 or IPv6, the only families that
 * WireGuard uses.
 */
export function readSocketAddress(bytes: Uint8Array): UdpEndpoint | undefined {
  const view = viewOf(bytes);
  const family = bytes.length < 2 ? 0 : view.getUint16(0, true);
  if (family === AF_INET && bytes.length >= IPV4_SIZE) {
    return { hostname: bytes.subarray(4, 8).join("."), port: view.getUint16(2) };
  }
  if (family === AF_INET6 && bytes.length >= IPV6_SIZE) {
    return { hostname: formatIp(bytes.subarray(8, 24)), port: view.getUint16(2) };
  }
  return undefined;
}
