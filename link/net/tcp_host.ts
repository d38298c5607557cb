// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The interfaces between a TCP connection, the TCP stack and the code that uses the connection.
 *
 * @module
 */

import type { TimerQueue } from "../../lib/base/timers.ts";
import { MTU } from "../wireguard/messages.ts";
import { IPV6_HEADER_SIZE } from "./ipv6.ts";
import type { RingPool } from "./ring.ts";
import { TCP_HEADER_SIZE, type TcpHeader } from "./tcp_segment.ts";

/** The largest segment that a packet of the tunnel holds. */
export const LOCAL_MSS = MTU - IPV6_HEADER_SIZE - TCP_HEADER_SIZE;

/**
 * The initial receive window, in bytes.
 *
 * The UDP socket's default receive buffer of 212,992 bytes holds about 90 full packets. Letting a
 * peer send more than that at once would only cause losses.
 */
export const INITIAL_WINDOW = 65_535;

/** Why a connection ended abnormally. */
export type TcpFailure = "refused" | "reset" | "timedOut" | "aborted";

/** The ports and the remote address that identify a connection. */
export interface TcpPath {
  readonly localPort: number;
  /** 16 bytes. */
  readonly remoteAddress: Uint8Array;
  /** The remote address as a map key. */
  readonly remoteKey: string;
  readonly remotePort: number;
}

/** Writes the payload of a segment at an offset of its packet. */
export type FillPayload = (packet: Uint8Array, offset: number) => void;

/**
 * Keepalive settings: the idle time before the first probe, the probe interval, and the number of
 * unanswered probes allowed.
 */
export interface TcpKeepalive {
  readonly idleMs: number;
  readonly intervalMs: number;
  readonly probes: number;
}

/** What a connection needs from the stack. */
export interface TcpHost {
  readonly timers: TimerQueue;
  readonly keepalive: TcpKeepalive;
  nowMs(): number;
  /** Sends a segment with `length` bytes of payload. */
  emit(path: TcpPath, header: TcpHeader, length: number, fill?: FillPayload): void;
  /** Runs a callback after the packets that were already received have been processed. */
  defer(run: () => void): void;
  /** The memory pool for send and receive buffers. */
  readonly pool: RingPool;
  /** The largest window that a connection may currently advertise, in bytes. */
  windowLimit(): number;
  /** The largest window on a path so short that a whole window arrives at once, in bytes. */
  readonly burstLimit: number;
}

/** The callbacks of a connection's owner. */
export interface TcpEvents {
  /** The handshake is complete. */
  onEstablished(): void;
  /** Data or a FIN was received, or send buffer space became free. */
  onProgress(): void;
  /** The connection has ended. */
  onClosed(failure: TcpFailure | undefined): void;
}
