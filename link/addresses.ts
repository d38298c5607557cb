// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts IPv6 addresses between bytes, canonical text and map keys, and defines the tunnel's
 * prefixes.
 *
 * @module
 */

import { CodedError } from "../lib/base/errors.ts";
import { formatIp, parseIp } from "../lib/lang/ip.ts";

/** The prefix of all tunnel addresses; fixed by the siderolink protocol. */
export const TUNNEL_PREFIX = "fdae:41e4:649b:9303::/64";

/** The server's own address inside the tunnel. */
export { SERVER_TUNNEL_ADDRESS as SERVER_ADDRESS } from "../lib/base/tunnel.ts";

/**
 * The prefix of virtual endpoint addresses, which identify machines that tunnel WireGuard over
 * gRPC. It is not routed.
 */
export const VIRTUAL_PREFIX = "fdae:41e4:649b:9304::/64";

/** The port of every endpoint in {@linkcode VIRTUAL_PREFIX}. */
export const VIRTUAL_PORT = 50888;

/** Returns `size` random bytes. */
export type RandomBytes = (size: number) => Uint8Array;

/** The runtime's cryptographically secure random number generator. */
export const secureRandom: RandomBytes = (size) => crypto.getRandomValues(new Uint8Array(size));

/** Parses an IPv6 address in any form of RFC 4291. Returns `undefined` if it is invalid. */
export function parseIpv6(text: string): Uint8Array | undefined {
  const ip = parseIp(text);
  return ip?.kind() === "ipv6" ? Uint8Array.from(ip.toByteArray()) : undefined;
}

/** Parses a dotted IPv4 address. Returns `undefined` if it is invalid. */
export function parseIpv4(text: string): Uint8Array | undefined {
  const ip = parseIp(text);
  return ip?.kind() === "ipv4" ? Uint8Array.from(ip.toByteArray()) : undefined;
}

function pairAt(bytes: Uint8Array, at: number): number {
  return ((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0);
}

/**
 * Returns the canonical form of an address. A prefix length, such as `/64`, is dropped.
 *
 * @throws CodedError `invalidArgument` if the text is not an IPv6 address.
 */
export function canonicalIpv6(text: string): string {
  return formatIp(ipv6Bytes(text));
}

/**
 * Parses an address into 16 bytes. A prefix length, such as `/64`, is ignored.
 *
 * @throws CodedError `invalidArgument` if the text is not an IPv6 address.
 */
export function ipv6Bytes(text: string): Uint8Array {
  const bytes = parseIpv6(text.replace(/\/\d{1,3}$/, ""));
  if (bytes === undefined) {
    throw new CodedError("invalidArgument", `Cannot read IPv6 address: got "${text}"`);
  }
  return bytes;
}

/** Whether an address lies in {@linkcode TUNNEL_PREFIX}. */
export function isTunnelAddress(bytes: Uint8Array): boolean {
  return startsWithPrefix(bytes, TUNNEL_PREFIX);
}

/** Whether an address lies in {@linkcode VIRTUAL_PREFIX}. */
export function isVirtualAddress(bytes: Uint8Array): boolean {
  return startsWithPrefix(bytes, VIRTUAL_PREFIX);
}

function startsWithPrefix(bytes: Uint8Array, prefix: string): boolean {
  const expected = ipv6Bytes(prefix);
  return bytes.length === 16 && bytes.subarray(0, 8).every((byte, i) => byte === expected[i]);
}

/** A random machine address of the tunnel, never the server's. */
export function randomNodeAddress(random: RandomBytes = secureRandom): string {
  return randomIn(TUNNEL_PREFIX, random);
}

/** A random virtual endpoint address for a machine that tunnels WireGuard over gRPC. */
export function randomVirtualAddress(random: RandomBytes = secureRandom): string {
  return randomIn(VIRTUAL_PREFIX, random);
}

function randomIn(prefix: string, random: RandomBytes): string {
  const bytes = ipv6Bytes(prefix);
  // Host parts 0 (the subnet's anycast address) and 1 (the server) are reserved. All host parts
  // below 256 are skipped with them.
  do bytes.set(random(8), 8); while (bytes.subarray(8, 15).every((byte) => byte === 0));
  return formatIp(bytes);
}

/** A short string that uniquely identifies an address; faster as a map key than its text form. */
export function addressKey(bytes: Uint8Array, offset = 0): string {
  return String.fromCharCode(
    pairAt(bytes, offset),
    pairAt(bytes, offset + 2),
    pairAt(bytes, offset + 4),
    pairAt(bytes, offset + 6),
    pairAt(bytes, offset + 8),
    pairAt(bytes, offset + 10),
    pairAt(bytes, offset + 12),
    pairAt(bytes, offset + 14),
  );
}

/** Whether the address at an offset has this {@linkcode addressKey}. Allocates no string. */
export function hasAddress(bytes: Uint8Array, offset: number, key: string): boolean {
  for (let pair = 0; pair < 8; pair++) {
    if (pairAt(bytes, offset + 2 * pair) !== key.charCodeAt(pair)) return false;
  }
  return true;
}
