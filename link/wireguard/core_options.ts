// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options and statistics counters of {@linkcode WireguardCore}. @module */

import type { RandomBytes } from "../addresses.ts";
import type { TimerQueue } from "../../lib/base/timers.ts";
import type { Source } from "./cookies.ts";
import type { LocalIdentity } from "./handshake.ts";

/** Counters of a device; they only grow. */
export interface CoreCounters {
  /** Datagrams that are not WireGuard messages. */
  malformed: number;
  /** Handshake messages without a valid first MAC, from unknown peers, or forged. */
  refusedHandshakes: number;
  /** Transport messages that have no session, or are forged or replayed. */
  refusedTransports: number;
  /** Initiations that were dropped or answered with a cookie because of overload. */
  deferredHandshakes: number;
  /** Inner packets that have the wrong source or destination, or are not IPv6. */
  refusedPackets: number;
}

/** The configuration and dependencies of a core. */
export interface CoreOptions {
  readonly identity: LocalIdentity;
  /** Our own inner address, 16 bytes. */
  readonly address: Uint8Array;
  readonly timers: TimerQueue;
  /** A monotonic time. */
  nowMs(): number;
  /**
   * The wall clock, for handshake timestamps, which peers compare with those from before a restart.
   */
  wallMs(): number;
  readonly random: RandomBytes;
  /** Sends a datagram. The core reuses the buffer when this returns. */
  send(datagram: Uint8Array, endpoint: Source): void;
  /**
   * Receives an inner packet whose source and destination were verified. The buffer is reused
   * afterwards.
   */
  deliver(packet: Uint8Array, addressKey: string): void;
  /** Runs a callback after the packets that were already received have been processed. */
  defer(run: () => void): void;
}
