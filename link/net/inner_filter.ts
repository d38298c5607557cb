// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which packets from machines may reach the host's sockets when the kernel handles TCP.
 *
 * The host may run other services on all its addresses, and machines must not reach them. Machines
 * may only connect to the server's ports and reply on connections that the server opened.
 *
 * @module
 */

import type { PortRange } from "../../lib/base/port_range.ts";
import { IPV6_HEADER_SIZE, PROTOCOL_ICMPV6, PROTOCOL_TCP } from "./ipv6.ts";
import { ACK, SYN, TCP_HEADER_SIZE } from "./tcp_segment.ts";

/** The offsets of the TCP destination port and flags in a packet without extension headers. */
export const PORT_OFFSET = IPV6_HEADER_SIZE + 2;
export const FLAGS_OFFSET = IPV6_HEADER_SIZE + 13;

/**
 * Creates the filter. It is stateless: a segment that does not open a connection is harmless on its
 * own.
 *
 * @param ports The ports to which machines may connect.
 * @returns A function that says whether an IPv6 packet to our own address is accepted.
 */
export function createInnerFilter(ports: readonly PortRange[]): (packet: Uint8Array) => boolean {
  return (packet) => {
    if (packet[6] === PROTOCOL_ICMPV6) return true;
    if (packet[6] !== PROTOCOL_TCP || packet.length < IPV6_HEADER_SIZE + TCP_HEADER_SIZE) {
      return false;
    }
    if (((packet[FLAGS_OFFSET] ?? 0) & (SYN | ACK)) !== SYN) return true;
    const port = ((packet[PORT_OFFSET] ?? 0) << 8) | (packet[PORT_OFFSET + 1] ?? 0);
    return ports.some(({ first, last }) => port >= first && port <= last);
  };
}
