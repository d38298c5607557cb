// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Cuts work into slices, so that nothing else on the thread waits long for it.
 *
 * Each kind of work has one slicer with a budget of its own. All who ask a slicer share its slice;
 * when that is spent they stand in line, and each turn of the event loop serves the line for a slice.
 * Nothing is allocated for work that may go on.
 *
 * @module
 */

import { setImmediate } from "node:timers";
import { loopTurn } from "./turn.ts";

/** How much of the thread a kind of work gets. */
export interface Budget {
  /** A slice's length: well below the 20 ms that the main thread may be blocked. */
  readonly sliceMs: number;
  /** Its length after {@linkcode Slicer.shorten}. */
  readonly shortSliceMs?: number;
  /**
   * Up to this length a slice of the line grows with what others have taken since the last one, so
   * that a thread which is busy for long does not starve it. By default it never grows.
   */
  readonly longSliceMs?: number;
  /**
   * What brings a new slice without anybody having waited for it: a new turn of the event loop, or so
   * many milliseconds in which nobody asked, which costs less to notice. By default nothing does.
   */
  readonly renewal?: "turn" | number;
  /** What the line waits for between two slices; one turn of the event loop by default. */
  readonly between?: () => Promise<void>;
  /**
   * For callbacks that do their work themselves: so many run between two looks at the clock, and no
   * promise goes on among them. By default each wakes somebody, who goes on before the next is woken.
   */
  readonly atOnce?: number;
}

/** Steps of a loop between two looks at the clock. */
const STRIDE = 64;

/** A turn of the event loop that takes longer than this is that of a busy thread. */
const BUSY_TURN_MS = 3;

/** The slices of one kind of work; times are those of `performance.now()`. */
export class Slicer {
  readonly #sliceMs: number;
  readonly #shortSliceMs: number;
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
    this.#between = between ?? loopTurn;
    this.#atOnce = atOnce ?? 1;
  }

  /** Whether somebody stands in line, or is just being served from it. */
  get hasLine(): boolean {
    return this.#isServing;
  }

  /** Begins a slice. */
  begin(nowMs = performance.now()): void {
    this.#startMs = nowMs;
    if (!this.#isNewTurn) return;
    this.#isNewTurn = false;
    setImmediate(this.#onTurn);
  }

  /** Slices that begin before a time are short ones: more urgent work is about. */
  shorten(untilMs: number): void {
    this.#shortUntilMs = untilMs;
  }

  /**
   * Whether more work has to wait for the next slice.
   *
   * @param sinceMs Since when who asks has been working already.
   */
  isSpent(nowMs: number, sinceMs = nowMs): boolean {
    if (this.#isNewTurn || nowMs - this.#askedMs > this.#gapMs) this.begin(sinceMs);
    this.#askedMs = nowMs;
    return nowMs >= this.#endMs;
  }

  /** To be called before a piece of work: a promise to wait for, or `undefined` to go on. */
  pause(): Promise<void> | undefined {
    return this.isSpent(performance.now()) ? this.wait() : undefined;
  }

  /** The same for the short steps of a loop, counted from 0. A loop of few steps never waits. */
  step(at: number): Promise<void> | undefined {
    if (at % STRIDE !== 0) return undefined;
    return this.isSpent(performance.now()) && at > 0 ? this.wait() : undefined;
  }

  /** Stands in line. */
  wait(): Promise<void> {
    return new Promise((resolve) => this.later(resolve));
  }

  /** Puts a callback, which must not throw, in line; a new line lets others run first. */
  later(run: () => void): void {
    this.#line.push(run);
    if (!this.#isServing) void this.#serve(this.#between());
  }

  /** The same, but a new line is served in this turn, as soon as the caller is done. */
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
      const owedMs = Math.min(this.#longSliceMs, this.#startMs - leftMs - BUSY_TURN_MS);
      const owedUntilMs = this.#startMs + owedMs;
      // Who comes in the meantime is at the end of the same list.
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
