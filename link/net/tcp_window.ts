// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sizes the TCP receive window: twice the bytes that the application reads in one round trip.
 *
 * @module
 */

/** A shorter RTT counts as this one, because the socket's reads may be delayed for half of it. */
const SHORTEST_RTT_MS = 4;
/** A larger burst would keep the packets of other peers waiting for too long. */
const LARGEST_BURST = 256 * 1024;

/**
 * The largest window on a short path. The kernel charges its receive buffer about twice a datagram's
 * size, so a burst fills at most half of it.
 */
export function burstLimitOf(receiveBufferBytes = 0): number {
  return Math.min(Math.floor(receiveBufferBytes / 4), LARGEST_BURST);
}

/** Tunes the receive window of one connection. */
export class WindowTuner {
  #rttMs = Infinity;
  #sinceMs = 0;
  #readBytes = 0;

  /** Records an RTT sample, in ms. The minimum is used. */
  noteRtt(rttMs: number): void {
    this.#rttMs = Math.min(this.#rttMs, rttMs);
  }

  /**
   * Records a read by the application. Returns the window that its read rate needs, or 0 without a
   * new measurement.
   *
   * @param burstLimit Limits the result on a short path.
   */
  noteRead(bytes: number, burstLimit: number, nowMs: number): number {
    this.#readBytes += bytes;
    const periodMs = Math.max(this.#rttMs, SHORTEST_RTT_MS);
    if (nowMs - this.#sinceMs < periodMs) return 0;
    const isFirst = this.#sinceMs === 0 || nowMs - this.#sinceMs > 2 * periodMs;
    const wanted = isFirst ? 0 : 2 * this.#readBytes;
    this.#sinceMs = nowMs;
    this.#readBytes = 0;
    return this.#rttMs < SHORTEST_RTT_MS ? Math.min(wanted, burstLimit) : wanted;
  }
}
