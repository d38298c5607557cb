// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Limits how often the UDP socket is read during a bulk transfer, as a network card limits its
 * interrupts.
 *
 * A wake-up, with its ACK and its message to the main thread, costs as much as twenty packets. A
 * thread that keeps up with the sender would pay that for every few packets.
 *
 * @module
 */

/** The shortest time between two wake-ups, and so the most latency that a transfer adds. */
const INTERVAL_MS = 2;
/** The rate from which reads are throttled: this many full datagrams per period are 25 Mbit/s. */
const BULK_DATAGRAMS = 250;
const PERIOD_MS = 100;
/**
 * With fewer full datagrams for each short message that we send, the traffic consists of requests
 * and responses. Those are never delayed, whatever their rate.
 */
const DATAGRAMS_PER_REQUEST = 20;
/** The sizes of a datagram with a packet of about the tunnel's MTU, and of one with a bare ACK. */
const FULL_BYTES = 1280;
const ACK_BYTES = 112;
/**
 * The receive buffer that a throttled socket needs per millisecond of delay. With less, the TCP
 * window would be used up before the next read.
 */
const BUFFER_BYTES_PER_MS = 400 * 1024;

/** Decides how long the next read of one socket is delayed. */
export class ReadThrottle {
  readonly #intervalMs: number;
  #periodStartMs = -Infinity;
  #inPeriod = 0;
  #requestsInPeriod = 0;
  #isBulk = false;
  #wokeMs = -Infinity;
  #sinceWakeUp = 0;

  /** @param bufferBytes The size of the socket's receive buffer. */
  constructor(bufferBytes: number) {
    this.#intervalMs = Math.min(bufferBytes / BUFFER_BYTES_PER_MS, INTERVAL_MS);
  }

  /** Records that the thread woke up to read. */
  noteWakeUp(nowMs: number): void {
    this.#wokeMs = nowMs;
    this.#sinceWakeUp = 0;
    const elapsedMs = nowMs - this.#periodStartMs;
    if (elapsedMs < PERIOD_MS) return;
    this.#isBulk = this.#inPeriod / elapsedMs >= BULK_DATAGRAMS / PERIOD_MS &&
      this.#inPeriod >= DATAGRAMS_PER_REQUEST * this.#requestsInPeriod;
    this.#periodStartMs = nowMs;
    this.#inPeriod = this.#requestsInPeriod = 0;
  }

  /** Records the size of a sent datagram. */
  noteSent(bytes: number): void {
    if (bytes > ACK_BYTES && bytes < FULL_BYTES) this.#requestsInPeriod++;
  }

  /** Records the size of a received datagram. */
  noteReceived(bytes: number): void {
    if (bytes < FULL_BYTES) return;
    this.#inPeriod++;
    this.#sinceWakeUp++;
  }

  /** The delay before the next read, in ms. It is 0 as soon as a wake-up brings no bulk data. */
  delayMs(nowMs: number): number {
    if (!this.#isBulk || this.#sinceWakeUp === 0) return 0;
    return Math.max(0, this.#wokeMs + this.#intervalMs - nowMs);
  }
}
