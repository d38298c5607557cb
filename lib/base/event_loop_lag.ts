// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records when this thread's event loop lagged, and offers timeouts in listening time
 * (`listening.ts`). Only a server sends heartbeats. Without them, listening time is real time.
 *
 * @module
 */

import { type Clock, systemClock } from "./clock.ts";
import { type Listening, lostBetween, type Stall } from "./listening.ts";

/** A delay of the server's event loop above this counts toward no timeout. @limit Server */
const TOLERATED_LAG_MS = 250;

/** Stalls within this time are stored as one. */
const MERGE_MS = 5_000;

/** At least an hour of constant lag. Older stalls count as listening time. */
const MAX_STALLS = 2_000;

/** The stalls of an event loop, found by heartbeats that are late. All times are monotonic. */
export class LagRecorder {
  #stalls: readonly Stall[] = [];
  #dueMs = Infinity;

  /** Announces the next heartbeat. */
  expectBeat(dueMs: number): void {
    this.#dueMs = dueMs;
  }

  /** Records the announced heartbeat. */
  beat(nowMs: number): void {
    this.#stalls = this.stallsAt(nowMs);
    this.#dueMs = Infinity;
  }

  /** Whether the announced heartbeat is late. */
  isLagging(nowMs: number): boolean {
    return nowMs - this.#dueMs > TOLERATED_LAG_MS;
  }

  /** Includes a late heartbeat, because other timers may fire before it. */
  stallsAt(nowMs: number): readonly Stall[] {
    if (!this.isLagging(nowMs)) return this.#stalls;
    const lostMs = nowMs - this.#dueMs;
    const last = this.#stalls.at(-1);
    return last !== undefined && nowMs - last.fromMs <= MERGE_MS
      ? this.#stalls.with(-1, { ...last, toMs: nowMs, lostMs: last.lostMs + lostMs })
      : [...this.#stalls.slice(1 - MAX_STALLS), { fromMs: this.#dueMs, toMs: nowMs, lostMs }];
  }
}

/** The recorder of this thread, in the time of `performance.now()`. */
export const threadLag: LagRecorder = new LagRecorder();

/** When this thread has listened, for a wall clock that shows `nowMs`. */
export function threadListening(nowMs: number, startMs = -Infinity): Listening {
  const monotonicMs = performance.now();
  return { startMs, stalls: threadLag.stallsAt(monotonicMs), offsetMs: nowMs - monotonicMs };
}

/** The system clock with this thread's stalls, for timeouts that begin in this process. */
export const listeningClock: Clock = {
  ...systemClock,
  listening: () => threadListening(systemClock.nowMs()),
};

/** The listening time since a reading of `performance.now()`. */
export function listenedSince(sinceMs: number, nowMs: number = performance.now()): number {
  return nowMs - sinceMs - lostBetween(threadLag.stallsAt(nowMs), sinceMs, nowMs);
}

/** Whether more than `limitMs` of listening time has passed since a reading of `performance.now()`. */
export function isOverdue(sinceMs: number, limitMs: number, nowMs: number): boolean {
  return nowMs - sinceMs > limitMs && listenedSince(sinceMs, nowMs) > limitMs;
}

/** The least delay before a postponed timeout is checked again. */
export const RECHECK_MS = 20;

/**
 * Like `setTimeout`, in listening time. Returns a function that cancels the timeout.
 *
 * @param limit In ms. A function is asked again when its time is over, and may then extend it.
 */
export function setListeningTimeout(
  expire: () => void,
  limit: number | (() => number),
): () => void {
  const startMs = performance.now();
  const limitMs = typeof limit === "number" ? () => limit : limit;
  const check = (): void => {
    const leftMs = limitMs() - listenedSince(startMs);
    if (leftMs < 1) expire();
    else timer = setTimeout(check, Math.max(leftMs, RECHECK_MS));
  };
  let timer = setTimeout(check, limitMs());
  return () => clearTimeout(timer);
}

/** Runs `work` with a signal that aborts with `signal`, or after a listening time. */
export async function withListeningTimeout<T>(
  limit: number | (() => number),
  signal: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const timeout = new AbortController();
  const expire = (): void => timeout.abort(new DOMException("Signal timed out.", "TimeoutError"));
  const cancel = setListeningTimeout(expire, limit);
  try {
    return await work(signal ? AbortSignal.any([signal, timeout.signal]) : timeout.signal);
  } finally {
    cancel();
  }
}
