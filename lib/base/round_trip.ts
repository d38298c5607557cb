// SPDX-License-Identifier: AGPL-3.0-or-later

/** Measures the round-trip time to a peer, and extends the timeouts of calls on a slow line. @module */

import { listenedSince, withListeningTimeout } from "./event_loop_lag.ts";

/** A call on a new connection takes four round trips, and each lost packet about three more. */
const ROUND_TRIPS_OF_A_CALL = 10;

/** On a slow line, a call may take ten round trips, up to this time. @limit Server */
const MAX_EXTENDED_MS = 30_000;

/** The last known round-trip time to one peer. Start times are those of `performance.now()`. */
export class RoundTrip {
  #ms = 0;

  /** Times an exchange of one round trip, such as a TCP handshake. A failure measures nothing. */
  async measure<T>(exchange: () => Promise<T>): Promise<T> {
    const startMs = performance.now();
    const result = await exchange();
    this.noteEcho(startMs);
    return result;
  }

  /** Notes a reply that the peer sends without delay. */
  noteEcho(startMs: number): void {
    this.#ms = listenedSince(startMs);
  }

  /** Notes any other reply. It can only lower the time, so a slow peer does not extend its timeouts. */
  noteReply(startMs: number): void {
    this.#ms = Math.min(this.#ms, performance.now() - startMs);
  }

  /** The timeout of a call on this line. On a fast line it is `timeoutMs`. */
  extend(timeoutMs: number): number {
    const neededMs = Math.round(ROUND_TRIPS_OF_A_CALL * this.#ms);
    return Math.max(timeoutMs, Math.min(neededMs, MAX_EXTENDED_MS));
  }
}

/** Above this number, the peers are measured anew, so that removed ones do not accumulate. */
const MAX_PEERS = 10_000;

/** The round-trip times of peers that have no lasting connection. */
export class RoundTrips {
  readonly #peers = new Map<string, RoundTrip>();

  /** Runs a call with a timeout that counts listening time, and follows the peer's round-trip time. */
  async call<T>(
    peer: string,
    { signal, timeoutMs }: { readonly signal: AbortSignal | undefined; readonly timeoutMs: number },
    send: (signal: AbortSignal, roundTrip: RoundTrip) => Promise<T>,
  ): Promise<T> {
    if (this.#peers.size > MAX_PEERS) this.#peers.clear();
    const roundTrip = this.#peers.get(peer) ?? new RoundTrip();
    this.#peers.set(peer, roundTrip);
    const startMs = performance.now();
    const limitMs = (): number => roundTrip.extend(timeoutMs);
    const reply = await withListeningTimeout(
      limitMs,
      signal,
      (limited) => send(limited, roundTrip),
    );
    roundTrip.noteReply(startMs);
    return reply;
  }
}
