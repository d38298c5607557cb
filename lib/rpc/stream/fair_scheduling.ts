// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shares the event loop fairly between connections, so that no peer starves the others.
 *
 * The runtime completes a read or write immediately when the socket is ready, without yielding. A
 * peer that never stops sending, or a thousand peers that connect at once, could monopolize the
 * thread. New connections, closing connections and work that never waits for I/O therefore share a
 * small time slice of each tick. Established connections that make ordinary calls have priority.
 *
 * @module
 */

import { setImmediate } from "node:timers";
import { Slicer } from "../../base/slicer.ts";

// How long a connection counts as new. Most abusive connections are short-lived.
const NEW_MS = 100;

// Long enough to amortize the cost of a tick, short enough to add no noticeable latency.
const STREAK_MS = 2;

// I/O that completes faster than a system call plus a copy at 1 GB/s did not wait for the peer.
const CALL_MS = 0.03;
const COPIED_BYTES_PER_MS = 1e6;

// Time per tick for queued work. The slice is shorter while established connections are active.
const SLICE_MS = 2;
const SHARED_SLICE_MS = 0.05;
const SHARED_FOR_MS = 5;

// In a reconnect storm ticks are long, and a queue that advanced by one per tick would time out.
const LONG_SLICE_MS = 10;
// A slice ends after this much time without work.
const GAP_MS = 1;

const lowPriorityQueue = new Slicer({
  sliceMs: SLICE_MS,
  shortSliceMs: SHARED_SLICE_MS,
  longSliceMs: LONG_SLICE_MS,
  renewal: GAP_MS,
});

/**
 * Call before low-priority work. Returns a promise to await, or `undefined` if the work may start
 * now. The work must then start synchronously, or other callers would be let through too.
 */
export function yieldIfBusy(nowMs = performance.now()): Promise<void> | undefined {
  return lowPriorityQueue.hasWaiters || lowPriorityQueue.isSpent(nowMs)
    ? lowPriorityQueue.wait()
    : undefined;
}

// When the first event-loop tick after a reply last began.
let tickMs = 0;
let isTickAwaited = false;

/** Call when an HTTP/1.1 reply has ended. Returns the time for {@linkcode yieldIfBackToBack}. */
export function markReplyEnd(): number {
  if (!isTickAwaited) setImmediate(() => [tickMs, isTickAwaited] = [performance.now(), false]);
  isTickAwaited = true;
  return performance.now();
}

/**
 * Like {@linkcode yieldIfBusy}, for the next request of an HTTP/1.1 connection. A request that the
 * server had to wait for is an ordinary call, and starts at once. Elapsed time alone does not show a
 * wait, because parsing and other connections use time without yielding.
 */
export function yieldIfBackToBack(repliedMs: number): Promise<void> | undefined {
  const nowMs = performance.now();
  return tickMs > repliedMs && nowMs - repliedMs > STREAK_MS ? undefined : yieldIfBusy(nowMs);
}

/** Limits how long one direction of a connection may work without waiting for its peer. */
export class TimeBudget {
  #newUntilMs = performance.now() + NEW_MS;
  #startMs = 0;

  /**
   * Call after I/O and before the work. Returns a promise to await, or `undefined` to continue.
   *
   * @param bytes The bytes read or written by the I/O that began at `askedMs` and ended at `nowMs`.
   */
  yieldAfterIo(bytes: number, askedMs: number, nowMs: number): Promise<void> | undefined {
    const hasWaited = nowMs - askedMs > CALL_MS + bytes / COPIED_BYTES_PER_MS;
    if (hasWaited) this.#startMs = nowMs;
    if (nowMs > this.#newUntilMs && nowMs - this.#startMs <= STREAK_MS) {
      if (hasWaited) lowPriorityQueue.shorten(nowMs + SHARED_FOR_MS);
      return undefined;
    }
    return lowPriorityQueue.hasWaiters || lowPriorityQueue.isSpent(nowMs, this.#sinceMs(nowMs))
      ? this.#enqueue()
      : undefined;
  }

  /** The same check for work that did no I/O. */
  yieldAt(nowMs: number): Promise<void> | undefined {
    if (lowPriorityQueue.hasWaiters) return this.#enqueue();
    const mayGoOn = nowMs > this.#newUntilMs && nowMs - this.#startMs <= STREAK_MS;
    return mayGoOn || !lowPriorityQueue.isSpent(nowMs, this.#sinceMs(nowMs))
      ? undefined
      : this.#enqueue();
  }

  /** When the current uninterrupted work began. New connections have short slices anyway. */
  #sinceMs(nowMs: number): number {
    return nowMs > this.#newUntilMs ? this.#startMs : nowMs;
  }

  /** Gives the connection the low priority of a new one, because its peer causes useless work. */
  demote(nowMs: number): void {
    this.#newUntilMs = nowMs + NEW_MS;
  }

  /** The time until which the connection may work without yielding. */
  untilMs(nowMs: number): number {
    return nowMs + (nowMs > this.#newUntilMs ? STREAK_MS / 2 : SHARED_SLICE_MS);
  }

  #enqueue(): Promise<void> {
    return new Promise((resolve) =>
      lowPriorityQueue.later(() => {
        this.#startMs = performance.now();
        resolve();
      })
    );
  }
}
