// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Delays reads from the UDP socket so that non-urgent datagrams are handled in batches.
 *
 * A wake-up with cold CPU caches costs about 0.2 ms, far more than a keepalive. The delay grows with
 * the time since the last data, so that it is small beside any round trip that may be in progress.
 *
 * @module
 */

/** The longest delay. After all machines were idle, the first data packet may wait this long. */
const MAX_DELAY_MS = 50;
/** The delay as a share of the time without data. */
const QUIET_SHARE = 1 / 4;
/** A shorter delay is not worth its timer, and neither is one that gathers fewer datagrams. */
const MIN_DELAY_MS = 4;
const MIN_BATCH = 2;
/** The maximum rate for batching: twice that of 10,000 idle cluster members. */
const MAX_PER_SECOND = 8000;
/**
 * The buffer space that the kernel may charge for a short datagram: a whole receive buffer of the
 * network card.
 */
const DATAGRAM_BYTES = 2304;
/** The interval over which the rate is measured. */
const COUNT_MS = 1000;

/** Decides whether the reads of one socket are batched, and provides the delay. */
export class ReadBatching {
  readonly #nowMs: () => number;
  #countedSinceMs: number;
  #count = 0;
  /** The range of useful delays at the datagram rate of the last interval. */
  #leastMs = Infinity;
  #mostMs = 0;
  #end: (() => void) | undefined;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#countedSinceMs = nowMs();
  }

  /** The delay before the next read, after this time without data; 0 if there is to be none. */
  delayMs(quietMs: number): number {
    const ms = Math.min(QUIET_SHARE * quietMs, this.#mostMs);
    return ms >= this.#leastMs ? ms : 0;
  }

  /** Records received datagrams. `bufferBytes` is the size of the socket's receive buffer. */
  note(count: number, bufferBytes: number): void {
    this.#count += count;
    const elapsedMs = this.#nowMs() - this.#countedSinceMs;
    if (elapsedMs < COUNT_MS) return;
    const gapMs = elapsedMs / this.#count;
    // Half of the buffer stays free for a burst.
    const fitMs = gapMs * bufferBytes / DATAGRAM_BYTES / 2;
    this.#leastMs = Math.max(MIN_DELAY_MS, MIN_BATCH * gapMs);
    this.#mostMs = 1000 / gapMs > MAX_PER_SECOND ? 0 : Math.min(MAX_DELAY_MS, fitMs);
    this.#countedSinceMs += elapsedMs;
    this.#count = 0;
  }

  /** Whether a read is currently being delayed. */
  get isWaiting(): boolean {
    return this.#end !== undefined;
  }

  /** Resolves after a delay, or when {@linkcode end} is called. */
  wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(() => this.#end?.(), ms);
      this.#end = () => {
        clearTimeout(timer);
        this.#end = undefined;
        resolve();
      };
    });
  }

  /** Ends the delay early, because latency matters now. */
  end(): void {
    this.#end?.();
  }
}
