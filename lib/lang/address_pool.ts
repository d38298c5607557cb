// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses pools of IP addresses, such as `192.0.2.20-192.0.2.39/24, 192.0.2.50/24`. @module */

import { formatIp, type IpAddress, parseIp, parsePrefix } from "./ip.ts";

/** Consecutive addresses of one subnet. */
export interface AddressRange {
  readonly first: bigint;
  readonly last: bigint;
  readonly bits: 32 | 128;
  readonly prefixLength: number;
}

const MAX_RANGES = 64;

function numberOf(ip: IpAddress): bigint {
  return ip.toByteArray().reduce((sum, byte) => sum << 8n | BigInt(byte), 0n);
}

function bitsOf(ip: IpAddress): 32 | 128 {
  return ip.kind() === "ipv4" ? 32 : 128;
}

function parseRange(text: string): AddressRange | string {
  const [from = "", to = from, ...rest] = text.split("-");
  const [end, prefixLength = 0] = parsePrefix(to) ?? [];
  const start = parseIp(from.replace(`/${prefixLength}`, ""));
  if (start === undefined || end?.kind() !== start.kind() || rest.length > 0) {
    return "is not a range with its subnet's prefix length, such as 192.0.2.20-192.0.2.39/24";
  }
  const [first, last, bits] = [numberOf(start), numberOf(end), bitsOf(start)];
  const hosts = (1n << BigInt(bits - prefixLength)) - 1n;
  if (first > last) return "ends before it starts";
  if ((first | hosts) !== (last | hosts)) return "is not within one subnet";
  // Point-to-point subnets have no reserved addresses.
  if (hosts > 1n && ((first & hosts) === 0n || bits === 32 && (last & hosts) === hosts)) {
    return "includes the subnet's own or its broadcast address; write FIRST-LAST/LENGTH";
  }
  return { first, last, bits, prefixLength };
}

/** Returns the ranges of a pool, or an error message. */
export function parseAddressPool(text: string): AddressRange[] | string {
  const items = text.split("-").map((part) => part.trim()).join("-").match(/[^\s,;]+/g) ?? [];
  if (items.length === 0 || items.length > MAX_RANGES) return `needs 1 to ${MAX_RANGES} ranges`;
  const ranges: AddressRange[] = [];
  for (const item of items) {
    const range = parseRange(item);
    if (typeof range === "string") return `${JSON.stringify(item.slice(0, 100))} ${range}`;
    ranges.push(range);
  }
  return ranges.every(({ bits }) => bits === ranges[0]?.bits)
    ? ranges
    : "mixes IPv4 and IPv6; use one pool for each";
}

/** The addresses of a pool in order, each with its prefix length. */
export function* addressesOf(pool: readonly AddressRange[]): Generator<string> {
  for (const { first, last, bits, prefixLength } of pool) {
    for (let value = first; value <= last; value++) {
      const bytes = Uint8Array.fromHex(value.toString(16).padStart(bits / 4, "0"));
      yield `${formatIp(bytes)}/${prefixLength}`;
    }
  }
}

/** Whether an address with a prefix length is in a range of the pool, or only in its subnet. */
export function placeInPool(
  pool: readonly AddressRange[],
  prefix: string,
): "range" | "subnet" | undefined {
  const [ip, length] = parsePrefix(prefix) ?? [];
  if (ip === undefined) return undefined;
  const value = numberOf(ip);
  const near = pool.filter(({ first, bits, prefixLength }) =>
    bits === bitsOf(ip) && prefixLength === length &&
    (first ^ value) >> BigInt(bits - prefixLength) === 0n
  );
  if (near.length === 0) return undefined;
  return near.some(({ first, last }) => first <= value && value <= last) ? "range" : "subnet";
}
