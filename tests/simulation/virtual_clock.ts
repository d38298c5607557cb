// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A clock that moves only when the simulation says so.
 *
 * @module
 */

// deno-lint-ignore batuta/no-sleep -- One turn of the loop, in which all that is ready runs.
import { setImmediate } from "node:timers/promises";
import type { Clock } from "../../lib/base/clock.ts";
import { disableTimeSlicing } from "../../lib/cosi/state/slices.ts";

/** The microtask turns that run after each wake-up. Longer chains continue after the next one. */
const TURNS = 60;

interface Sleeper {
  readonly atMs: number;
  readonly order: number;
  readonly wake: () => void;
}

/** Sleepers wake in the order of their times, so that a run repeats exactly. */
export class VirtualClock implements Clock {
  #nowMs = Date.UTC(2026, 0, 1);
  #order = 0;
  readonly #sleepers = new Set<Sleeper>();

  constructor() {
    disableTimeSlicing();
  }

  nowMs(): number {
    return this.#nowMs;
  }

  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#sleepers.delete(sleeper);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      const sleeper = { atMs: this.#nowMs + ms, order: this.#order++, wake };
      this.#sleepers.add(sleeper);
      signal?.addEventListener("abort", wake);
    });
  }

  /** Runs pending microtasks, then wakes each sleeper that is due within `ms`. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    await this.#drain();
    for (let next = this.#first(); next !== undefined && next.atMs <= endMs; next = this.#first()) {
      this.#nowMs = Math.max(this.#nowMs, next.atMs);
      next.wake();
      await this.#drain();
    }
    this.#nowMs = endMs;
  }

  /**
   * Jumps ahead, wakes all sleepers that are due, and runs all that is ready. Unlike in
   * {@linkcode VirtualClock.advance}, timers fire late, and computing takes no time.
   */
  async tick(ms: number): Promise<void> {
    this.#nowMs += ms;
    for (const sleeper of this.#sleepers) if (sleeper.atMs <= this.#nowMs) sleeper.wake();
    await setImmediate();
  }

  #first(): Sleeper | undefined {
    let first: Sleeper | undefined;
    for (const sleeper of this.#sleepers) {
      if (first === undefined || isBefore(sleeper, first)) first = sleeper;
    }
    return first;
  }

  async #drain(): Promise<void> {
    for (let turn = 0; turn < TURNS; turn++) await Promise.resolve();
  }
}

function isBefore(a: Sleeper, b: Sleeper): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}
