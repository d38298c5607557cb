// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Round-trip time and the retransmission time-out (RFC 6298), all in ms.
 *
 * @module
 */

const INITIAL_RTO_MS = 1000;
/** The initial time-out if the handshake needed a retransmission (RFC 6298, 5.7). */
const SLOW_INITIAL_RTO_MS = 3000;
/**
 * The minimum margin that is added to the RTT, as in the Linux kernel: a peer may delay an ACK for
 * that long, however stable the path is.
 */
const MIN_VARIANCE_MS = 200;
const MAX_RTO_MS = 60_000;

/** The round-trip time estimate of one connection. */
export class RoundTrip {
  smoothedMs = 0;
  minMs = Infinity;
  /** The latest sample, until `takeLatest` consumes it. */
  #latestMs: number | undefined;
  #varianceMs = 0;
  #backoff = 0;
  #initialMs = INITIAL_RTO_MS;

  /** Whether anything was measured yet. */
  get isKnown(): boolean {
    return this.smoothedMs > 0;
  }

  /** The time-out, doubled for each expiry since the last measurement. */
  get timeoutMs(): number {
    const base = this.isKnown
      ? this.smoothedMs + Math.max(MIN_VARIANCE_MS, 4 * this.#varianceMs)
      : this.#initialMs;
    return Math.min(MAX_RTO_MS, base * 2 ** this.#backoff);
  }

  /** Adds a measurement. */
  add(sampleMs: number): void {
    const rttMs = Math.max(sampleMs, 0.01);
    this.minMs = Math.min(this.minMs, rttMs);
    this.#latestMs = rttMs;
    if (this.isKnown) {
      this.#varianceMs = 0.75 * this.#varianceMs + 0.25 * Math.abs(this.smoothedMs - rttMs);
      this.smoothedMs = 0.875 * this.smoothedMs + 0.125 * rttMs;
    } else {
      this.smoothedMs = rttMs;
      this.#varianceMs = rttMs / 2;
    }
    this.#backoff = 0;
  }

  /**
   * Adds the age of a timestamp that the ACK of a retransmitted segment echoes. A longer age may
   * include an outage, so the backoff then stays until a segment passes at once (Karn's algorithm).
   */
  addEcho(ageMs: number): void {
    if (ageMs <= SLOW_INITIAL_RTO_MS) this.add(ageMs);
  }

  /** Records that a SYN was repeated, as on every line that is slower than the initial time-out. */
  noteSlowHandshake(): void {
    this.#initialMs = SLOW_INITIAL_RTO_MS;
  }

  /** Returns the latest sample if there is a new one since the previous call. */
  takeLatest(): number | undefined {
    const latestMs = this.#latestMs;
    this.#latestMs = undefined;
    return latestMs;
  }

  /** Doubles the timeout, after the retransmission timer has expired. */
  backOff(): void {
    this.#backoff = Math.min(this.#backoff + 1, 16);
  }
}
