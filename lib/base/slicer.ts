// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Cooperative time slicing, so that long-running work does not block the event loop.
 *
 * Each kind of work has one slicer with its own time budget, shared by all of its callers. When a
 * slice is used up, callers wait in a queue, and each event-loop tick serves that queue for one
 * more slice. Work that may continue allocates nothing.
 *
 * @module
 */

import { setImmediate } from "node:timers";
import { nextTick } from "./tick.ts";

/** The share of the thread's time that one kind of work gets. */
export interface Budget {
  /** A slice's length: well below the 20 ms that the main thread may be blocked. */
  readonly sliceMs: number;
  /** The length of a slice after {@linkcode Slicer.shorten}. */
  readonly shortSliceMs?: number;
  /**
   * The maximum to which a slice grows by the time that other work took since the last slice, so
   * that a busy thread does not starve the queue. By default slices do not grow.
   */
  readonly longSliceMs?: number;
  /**
   * When a new slice starts without a caller having waited: at each event-loop tick, or after this
   * many idle milliseconds, which is cheaper to detect. By default never.
   */
  readonly renewal?: "turn" | number;
  /** Awaited between two slices; one event-loop tick by default. */
  readonly between?: () => Promise<void>;
  /**
   * For callbacks that do the work themselves: how many run between two clock reads, with no
   * microtasks in between. By default each callback wakes a waiter, which runs before the next is
   * woken.
   */
  readonly atOnce?: number;
}

/** The number of loop steps between two clock reads. */
const STRIDE = 64;

/** An event-loop tick that takes longer than this means that the thread is busy. */
const BUSY_TICK_MS = 3;

/** The slices of one kind of work; times are those of `performance.now()`. */
export class Slicer {
  #sliceMs: number;
  #shortSliceMs: number;
  readonly #longSliceMs: number;
  readonly #gapMs: number;
  readonly #between: () => Promise<void>;
  readonly #atOnce: number;
  #line: (() => void)[] = [];
  #isServing = false;
  #isNewTurn: boolean;
  #startMs = performance.now();
  #askedMs = 0;
  #shortUntilMs = 0;

  constructor({ sliceMs, shortSliceMs, longSliceMs = 0, renewal, between, atOnce }: Budget) {
    this.#sliceMs = sliceMs;
    this.#shortSliceMs = shortSliceMs ?? sliceMs;
    this.#longSliceMs = longSliceMs;
    this.#gapMs = typeof renewal === "number" ? renewal : Infinity;
    this.#isNewTurn = renewal === "turn";
    this.#between = between ?? nextTick;
    this.#atOnce = atOnce ?? 1;
  }

  /** Whether the queue has waiters or is being served. */
  get hasWaiters(): boolean {
    return this.#isServing;
  }

  /** Begins a slice. */
  begin(nowMs = performance.now()): void {
    this.#startMs = nowMs;
    if (!this.#isNewTurn) return;
    this.#isNewTurn = false;
    setImmediate(this.#onTurn);
  }

  /** Uses short slices until the given time, because more urgent work is pending. */
  shorten(untilMs: number): void {
    this.#shortUntilMs = untilMs;
  }

  /** Makes the slices endless. */
  disable(): void {
    this.#sliceMs = this.#shortSliceMs = Infinity;
  }

  /**
   * Whether further work must wait for the next slice.
   *
   * @param sinceMs When the caller started working.
   */
  isSpent(nowMs: number, sinceMs = nowMs): boolean {
    if (this.#isNewTurn || nowMs - this.#askedMs > this.#gapMs) this.begin(sinceMs);
    this.#askedMs = nowMs;
    return nowMs >= this.#endMs;
  }

  /** Call before each unit of work. Returns a promise to await, or `undefined` to continue. */
  pause(): Promise<void> | undefined {
    return this.isSpent(performance.now()) ? this.wait() : undefined;
  }

  /**
   * Like `pause`, for short loop iterations, counted from 0. A loop with few iterations never
   * waits.
   */
  step(at: number): Promise<void> | undefined {
    if (at % STRIDE !== 0) return undefined;
    return this.isSpent(performance.now()) && at > 0 ? this.wait() : undefined;
  }

  /** Waits in the queue. */
  wait(): Promise<void> {
    return new Promise((resolve) => this.later(resolve));
  }

  /** Queues a callback, which must not throw. An empty queue first yields to the event loop. */
  later(run: () => void): void {
    this.#line.push(run);
    if (!this.#isServing) void this.#serve(this.#between());
  }

  /** Like `later`, but an empty queue is served in this tick, as soon as the caller returns. */
  soon(run: () => void): void {
    this.#line.push(run);
    if (!this.#isServing) void this.#serve(undefined);
  }

  readonly #onTurn = (): void => {
    this.#isNewTurn = true;
  };

  get #endMs(): number {
    const isShort = this.#startMs < this.#shortUntilMs;
    return this.#startMs + (isShort ? this.#shortSliceMs : this.#sliceMs);
  }

  async #serve(start: Promise<void> | undefined): Promise<void> {
    this.#isServing = true;
    let leftMs = performance.now();
    await start;
    for (;;) {
      this.begin();
      const owedMs = Math.min(this.#longSliceMs, this.#startMs - leftMs - BUSY_TICK_MS);
      const owedUntilMs = this.#startMs + owedMs;
      // Callers that arrive meanwhile are appended to the same array.
      const line = this.#line;
      let done = 0;
      do {
        line[done++]?.();
        if (this.#atOnce === 1) await undefined;
      } while (
        done < line.length &&
        (done % this.#atOnce !== 0 || performance.now() < Math.max(this.#endMs, owedUntilMs))
      );
      this.#line = line.slice(done);
      if (this.#line.length === 0) break;
      leftMs = performance.now();
      await this.#between();
    }
    if (this.#gapMs !== Infinity) this.#askedMs = performance.now();
    this.#isServing = false;
  }
}
