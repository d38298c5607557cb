// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the kernel ingress filter that isolates machines from each other and from other services
 * on the host. Packets from the tunnel may go to one address only, and may open connections only to
 * the server's ports.
 *
 * @module
 */

import type { PortRange } from "../../lib/base/port_range.ts";
import { FLAGS_OFFSET, PORT_OFFSET } from "../net/inner_filter.ts";
import { DESTINATION_OFFSET, PROTOCOL_ICMPV6, PROTOCOL_TCP } from "../net/ipv6.ts";
import { ACK, SYN } from "../net/tcp_segment.ts";
import { concat, uint16, uint32, viewOf } from "./netlink.ts";

// Instructions of classic BPF, `linux/bpf_common.h`.
const LOAD_BYTE = 0x30;
const LOAD_HALF = 0x28;
const LOAD_WORD = 0x20;
const AND = 0x54;
const JUMP_IF_EQUAL = 0x15;
const JUMP_IF_GREATER = 0x25;
const JUMP_IF_AT_LEAST = 0x35;
const RETURN = 0x06;
/**
 * Special BPF load offsets: the start of the network header, and the packet's EtherType as the
 * kernel determined it.
 */
const NETWORK_HEADER = 0xfff0_0000;
const PROTOCOL = 0xffff_f000;
const ETH_P_IPV6 = 0x86dd;
/** The offset of the "next header" field in an IPv6 header. */
const NEXT_HEADER_OFFSET = 6;
// Verdicts, `linux/pkt_cls.h`.
const ACCEPT = 0;
const DROP = 2;

/**
 * One BPF instruction. A jump names its target for each result; without a target it continues with
 * the next instruction.
 */
interface Step {
  readonly code: number;
  readonly value: number;
  readonly ifTrue?: JumpTarget;
  readonly ifFalse?: JumpTarget;
}

/** A jump target; `skip` skips the next instruction. */
type JumpTarget = "accept" | "drop" | "skip";

/**
 * Assembles the filter program.
 *
 * Without the filter, the kernel would route a packet to any address of the host, and also to other
 * machines if the host forwards packets: IPv6 forwarding applies to all interfaces or none,
 * whatever a single interface is set to.
 *
 * @param address The only allowed destination, 16 bytes.
 * @param ports The ports to which machines may connect, at most 50 ranges; all ports by default.
 * See `createInnerFilter`.
 */
export function buildIngressFilter(address: Uint8Array, ports?: readonly PortRange[]): Uint8Array {
  const view = viewOf(address);
  const steps: Step[] = [
    { code: LOAD_HALF, value: PROTOCOL },
    { code: JUMP_IF_EQUAL, value: ETH_P_IPV6, ifFalse: "drop" },
    ...[0, 4, 8, 12].flatMap((at): Step[] => [
      { code: LOAD_WORD, value: NETWORK_HEADER + DESTINATION_OFFSET + at },
      { code: JUMP_IF_EQUAL, value: view.getUint32(at), ifFalse: "drop" },
    ]),
    ...(ports === undefined ? [] : portFilterSteps(ports)),
  ];
  const end = steps.length;
  // A jump offset is relative to the next instruction.
  const way = (from: number, to: JumpTarget | undefined): number => {
    if (to === undefined) return 0;
    return to === "skip" ? 1 : end + (to === "drop" ? 1 : 0) - from - 1;
  };
  return concat(
    ...steps.map(({ code, value, ifTrue, ifFalse }, i) =>
      instruction(code, value, way(i, ifTrue), way(i, ifFalse))
    ),
    instruction(RETURN, ACCEPT),
    instruction(RETURN, DROP),
  );
}

function portFilterSteps(ports: readonly PortRange[]): Step[] {
  return [
    { code: LOAD_BYTE, value: NETWORK_HEADER + NEXT_HEADER_OFFSET },
    { code: JUMP_IF_EQUAL, value: PROTOCOL_ICMPV6, ifTrue: "accept" },
    { code: JUMP_IF_EQUAL, value: PROTOCOL_TCP, ifFalse: "drop" },
    // A load past the end of a packet accepts the packet. That is safe, because TCP discards a
    // segment that is too short to have flags.
    { code: LOAD_BYTE, value: NETWORK_HEADER + FLAGS_OFFSET },
    { code: AND, value: SYN | ACK },
    { code: JUMP_IF_EQUAL, value: SYN, ifFalse: "accept" },
    { code: LOAD_HALF, value: NETWORK_HEADER + PORT_OFFSET },
    ...ports.flatMap(({ first, last }): Step[] => [
      { code: JUMP_IF_AT_LEAST, value: first, ifFalse: "skip" },
      { code: JUMP_IF_GREATER, value: last, ifFalse: "accept" },
    ]),
    // An unconditional drop: no 16-bit port equals this value.
    { code: JUMP_IF_EQUAL, value: 0x1_0000, ifFalse: "drop" },
  ];
}

/** `struct sock_filter`: code, jumps if true and if false, value. */
function instruction(code: number, value: number, ifTrue = 0, ifFalse = 0): Uint8Array {
  return concat(uint16(code), Uint8Array.of(ifTrue, ifFalse), uint32(value));
}
