// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A timer queue: any number of timers share one heap and one runtime timer.
 *
 * Postponing a timer is a single field write, so thousands of timers that are mostly postponed or
 * cleared cost almost nothing. A timer never fires early.
 *
 * @module
 */

import { type Clock, systemClock } from "./clock.ts";

/** The deadline of a timer that is not set. */
export const NEVER = Infinity;

// An explicit abort reason: the default is an exception with a stack trace, which costs more than
// the rest of rearming.
const REARMED = "armed anew";

const ORIGIN_MS = performance.timeOrigin;

/** A monotonic clock, which changes of the system time do not affect. */
export const steadyClock: Clock = {
  nowMs: () => ORIGIN_MS + performance.now(),
  sleep: systemClock.sleep,
  alarm: (ms, ring) => {
    const timer = setTimeout(ring, ms);
    return () => clearTimeout(timer);
  },
};

/** Runtime timers take a 31-bit delay in milliseconds, and fire immediately if it is longer. */
const LONGEST_SLEEP_MS = 2 ** 30;

/** The heap is compacted when at least this many, and at least half, of its timers are cleared. */
const CLEARED_MAX = 64;

/**
 * Most distant timers are postponed before they fire, and waking up for each costs more than its
 * work. So they are checked in batches, at the multiple of this interval before their time.
 */
const BATCH_INTERVAL_MS = 1000;
/** Distant timers are batched when the heap has at least this many timers. */
const BATCH_THRESHOLD = 256;

/** A one-shot timer that can be set again. */
export class Timer {
  /** When the timer fires, in ms of the clock; {@linkcode NEVER} when it is not set. */
  atMs = NEVER;
  /**
   * The timer's sort key in the heap. While the timer is in the heap, this is never later than the
   * tick of `atMs`.
   */
  dueMs = NEVER;
  /** The timer's index in the heap, or -1. */
  slot = -1;
  readonly #queue: TimerQueue;

  constructor(queue: TimerQueue, readonly fire: (nowMs: number) => void) {
    this.#queue = queue;
  }

  /**
   * Sets the time at which the timer fires, replacing the previous time. `NEVER` clears the timer.
   */
  set(atMs: number): void {
    if (atMs === NEVER) return this.clear();
    if (this.atMs === NEVER && this.slot >= 0) this.#queue.noteSet();
    this.atMs = atMs;
    // A later time is noticed when the timer reaches the top of the heap; an earlier time must move
    // the timer now.
    if (atMs < this.dueMs) this.#queue.moveUp(this);
  }

  /** Cancels the timer until it is set again. */
  clear(): void {
    if (this.atMs === NEVER) return;
    this.atMs = NEVER;
    if (this.slot >= 0) this.#queue.noteCleared();
  }
}

export interface TimerQueueOptions {
  /**
   * Timers fire together at multiples of this interval, in ms, to reduce wake-ups. It must divide
   * 1,000.
   */
  readonly tickMs?: number;
  /**
   * Cancels the runtime timer whenever no timer is set and the queue has no holders, so that the
   * queue need not be closed.
   */
  readonly isShared?: boolean;
}

/** A heap of timers, with one runtime timer for the earliest. */
export class TimerQueue {
  readonly #clock: Clock;
  readonly #tickMs: number;
  readonly #heap: Timer[] = [];
  #cleared = 0;
  #holders: number;
  #sleepingUntilMs = NEVER;
  #endSleep: (() => void) | undefined;
  #sleeping: Promise<void> = Promise.resolve();
  #isClosed = false;
  #isRunning = false;
  #runningMs = 0;

  constructor(clock: Clock, { tickMs = 1, isShared = false }: TimerQueueOptions = {}) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#holders = isShared ? 0 : 1;
  }

  /** The number of timers in the heap, including recently cleared ones. */
  get size(): number {
    return this.#heap.length;
  }

  /** Creates a timer that is not set. */
  create(fire: (nowMs: number) => void): Timer {
    return new Timer(this, fire);
  }

  /** Calls `fire` once, `ms` from now. The callback must not throw. */
  after(ms: number, fire: (nowMs: number) => void): Timer {
    const timer = new Timer(this, fire);
    timer.set(this.#clock.nowMs() + ms);
    return timer;
  }

  /** Keeps a shared queue's runtime timer running when the last timer is cleared. */
  hold(): void {
    this.#holders++;
  }

  /** Undoes one {@linkcode hold}. */
  release(): void {
    this.#holders--;
    this.#endWhenUnused();
  }

  /** Cancels all timers. Resolves when the pending sleep has ended. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#heap.length = 0;
    this.#endSleep?.();
    return this.#sleeping;
  }

  /** A timer in the heap was cleared; called by the timer. */
  noteCleared(): void {
    this.#cleared++;
    this.#endWhenUnused();
    // Most timers are cleared long before they are due, and must not accumulate in the heap.
    if (this.#isRunning || this.#cleared < CLEARED_MAX || this.#cleared * 2 < this.size) return;
    const timers = this.#heap.splice(0);
    this.#cleared = 0;
    for (const timer of timers) {
      timer.slot = -1;
      if (timer.atMs === NEVER) timer.dueMs = NEVER;
      else this.#push(timer);
    }
  }

  /** A cleared timer in the heap was set again; called by the timer. */
  noteSet(): void {
    this.#cleared--;
  }

  #endWhenUnused(): void {
    if (this.#holders > 0 || this.#cleared < this.#heap.length || this.#isRunning) return;
    for (const timer of this.#heap.splice(0)) {
      timer.slot = -1;
      timer.dueMs = NEVER;
    }
    this.#cleared = 0;
    this.#sleepingUntilMs = NEVER;
    this.#endSleep?.();
  }

  /** Inserts a timer or moves it up in the heap according to its `atMs`; called by the timer. */
  moveUp(timer: Timer): void {
    if (this.#isClosed) return;
    const atMs = this.#dueOf(timer.atMs);
    // A timer that a callback sets to the current time waits for the next run. Otherwise a timer
    // that sets itself again would block the thread forever.
    timer.dueMs = this.#isRunning ? Math.max(atMs, this.#runningMs + 1) : atMs;
    if (timer.slot < 0) this.#push(timer);
    else this.#siftUp(timer);
    this.#arm();
  }

  #dueOf(atMs: number): number {
    const isDistant = this.#heap.length >= BATCH_THRESHOLD &&
      atMs - this.#clock.nowMs() > BATCH_INTERVAL_MS;
    if (isDistant) return atMs - atMs % BATCH_INTERVAL_MS;
    return this.#tickMs === 1 ? atMs : Math.ceil(atMs / this.#tickMs) * this.#tickMs;
  }

  #push(timer: Timer): void {
    timer.slot = this.#heap.length;
    this.#heap.push(timer);
    this.#siftUp(timer);
  }

  #arm(): void {
    const first = this.#heap[0];
    if (this.#isRunning || first === undefined || first.dueMs >= this.#sleepingUntilMs) return;
    this.#endSleep?.();
    this.#sleepingUntilMs = first.dueMs;
    const waitMs = Math.max(0, Math.ceil(first.dueMs - this.#clock.nowMs()));
    const ms = Math.min(waitMs, LONGEST_SLEEP_MS);
    this.#endSleep = this.#clock.alarm?.(ms, () => this.#run()) ?? this.#sleep(ms);
  }

  #sleep(ms: number): () => void {
    const sleep = new AbortController();
    this.#sleeping = this.#clock.sleep(ms, sleep.signal).then(() => {
      if (!sleep.signal.aborted) this.#run();
    });
    return () => sleep.abort(REARMED);
  }

  #run(): void {
    this.#sleepingUntilMs = NEVER;
    const nowMs = this.#clock.nowMs();
    this.#runningMs = nowMs;
    this.#isRunning = true;
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      if (first.dueMs > nowMs || this.#isClosed) break;
      if (first.atMs !== NEVER && first.atMs > nowMs) {
        first.dueMs = this.#dueOf(first.atMs);
        this.#siftDown(first);
        continue;
      }
      this.#removeFirst();
      if (first.atMs === NEVER) {
        this.#cleared--;
        continue;
      }
      first.atMs = NEVER;
      first.fire(nowMs);
    }
    this.#isRunning = false;
    this.#endWhenUnused();
    this.#arm();
  }

  #removeFirst(): void {
    const first = this.#heap[0];
    const last = this.#heap.pop();
    if (first === undefined || last === undefined) return;
    first.slot = -1;
    first.dueMs = NEVER;
    if (first === last) return;
    last.slot = 0;
    this.#heap[0] = last;
    this.#siftDown(last);
  }

  #siftUp(timer: Timer): void {
    while (timer.slot > 0) {
      const parent = this.#heap[(timer.slot - 1) >> 1];
      if (parent === undefined || parent.dueMs <= timer.dueMs) return;
      this.#swap(timer, parent);
    }
  }

  #siftDown(timer: Timer): void {
    while (true) {
      const left = this.#heap[2 * timer.slot + 1];
      const right = this.#heap[2 * timer.slot + 2];
      if (left === undefined) return;
      const child = right !== undefined && right.dueMs < left.dueMs ? right : left;
      if (child.dueMs >= timer.dueMs) return;
      this.#swap(timer, child);
    }
  }

  #swap(a: Timer, b: Timer): void {
    const slot = a.slot;
    a.slot = b.slot;
    b.slot = slot;
    this.#heap[a.slot] = a;
    this.#heap[b.slot] = b;
  }
}
