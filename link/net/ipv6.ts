// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes IPv6 headers, and computes the checksum of the payload.
 *
 * There are no extension headers and no fragments: both ends of the tunnel have the same MTU, which
 * is the smallest that IPv6 allows.
 *
 * @module
 */

import { hasAddress } from "../addresses.ts";

/** Size of the header. */
export const IPV6_HEADER_SIZE = 40;
/** Offsets of the addresses in the header. */
export const SOURCE_OFFSET = 8;
export const DESTINATION_OFFSET = 24;

/** Values of the field "next header". */
export const PROTOCOL_TCP = 6;
export const PROTOCOL_ICMPV6 = 58;

const HOP_LIMIT = 64;
/** From this length on, summing 32-bit words pays for the creation of a view. */
const WORDWISE_FROM_BYTES = 256;

/** Writes the IPv6 header. The payload length is taken from the length of `packet`. */
export function writeIpv6Header(
  packet: Uint8Array,
  protocol: number,
  source: Uint8Array,
  destination: Uint8Array,
): void {
  const length = packet.length - IPV6_HEADER_SIZE;
  packet[0] = 0x60;
  packet[4] = length >> 8;
  packet[5] = length & 0xff;
  packet[6] = protocol;
  packet[7] = HOP_LIMIT;
  packet.set(source, SOURCE_OFFSET);
  packet.set(destination, DESTINATION_OFFSET);
}

/**
 * The Internet checksum over the pseudo-header and the payload of an IPv6 packet.
 *
 * If the packet's checksum field is already set, the result is 0 exactly when that field is
 * correct.
 */
export function checksum(packet: Uint8Array): number {
  const end = packet.length;
  // The pseudo-header consists of the addresses (directly before the payload), the length and the
  // protocol.
  const sum = onesSum(packet, SOURCE_OFFSET, end, end - IPV6_HEADER_SIZE + (packet[6] ?? 0));
  return ~sum & 0xffff;
}

/** The 16-bit one's complement sum of a range that starts at an even offset, plus `more`. */
export function onesSum(bytes: Uint8Array, from: number, to: number, more = 0): number {
  let sum = more;
  let i = from;
  if (to - from >= WORDWISE_FROM_BYTES) {
    const view = new DataView(bytes.buffer, bytes.byteOffset, to);
    let words = 0;
    for (; i + 8 <= to; i += 8) words += view.getUint32(i) + view.getUint32(i + 4);
    sum += words % 0x1_0000 + Math.floor(words / 0x1_0000);
  }
  for (; i + 1 < to; i += 2) sum += ((bytes[i] as number) << 8) | (bytes[i + 1] as number);
  if (i < to) sum += (bytes[i] as number) << 8;
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16);
  return sum;
}

/**
 * Returns the IPv6 packet at the start of `bytes`, without trailing padding. Returns `undefined` if
 * it is not IPv6, is truncated, or has another source or destination. The addresses are
 * `addressKey()` values.
 */
export function packetBetween(
  bytes: Uint8Array,
  source: string,
  destination: string,
): Uint8Array | undefined {
  const length = IPV6_HEADER_SIZE + (((bytes[4] ?? 0) << 8) | (bytes[5] ?? 0));
  if (bytes.length < IPV6_HEADER_SIZE || (bytes[0] ?? 0) >> 4 !== 6) return undefined;
  if (length > bytes.length) return undefined;
  if (!hasAddress(bytes, SOURCE_OFFSET, source)) return undefined;
  if (!hasAddress(bytes, DESTINATION_OFFSET, destination)) return undefined;
  return length === bytes.length ? bytes : bytes.subarray(0, length);
}

/** Whether a packet is a TCP ACK without data, such as a keepalive or its reply. */
export function isBareAck(packet: Uint8Array): boolean {
  const headerSize = ((packet[IPV6_HEADER_SIZE + 12] ?? 0) >> 4) * 4;
  const hasOnlyAckFlag = packet[IPV6_HEADER_SIZE + 13] === 0x10;
  return packet[6] === PROTOCOL_TCP && hasOnlyAckFlag &&
    packet.length === IPV6_HEADER_SIZE + headerSize;
}
