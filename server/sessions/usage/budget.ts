// SPDX-License-Identifier: AGPL-3.0-or-later

/** A rate limit on calls that several loops share. @module */

import type { Clock } from "../../../lib/base/clock.ts";

/** Grants calls in the order of the requests. */
export class CallBudget {
  readonly #clock: Clock;
  readonly #perMs: number;
  readonly #burst: number;
  readonly #tickMs: number;
  /** Negative while requests wait. */
  #balance: number;
  #atMs: number;

  /**
   * @param burst The calls that are granted at once after a quiet period.
   * @param tickMs Waits end at multiples of this time, to share a wake-up with other polls.
   */
  constructor(clock: Clock, perSecond: number, burst: number, tickMs = 1) {
    this.#tickMs = tickMs;
    this.#clock = clock;
    this.#perMs = perSecond / 1000;
    this.#balance = this.#burst = burst;
    this.#atMs = clock.nowMs();
  }

  /** Waits until the calls may start. Returns false if the signal aborted first. */
  async take(calls: number, signal: AbortSignal): Promise<boolean> {
    const nowMs = this.#clock.nowMs();
    const earned = Math.max(0, nowMs - this.#atMs) * this.#perMs;
    this.#balance = Math.min(this.#burst, this.#balance + earned) - calls;
    this.#atMs = nowMs;
    if (this.#balance < 0) {
      const dueMs = Math.ceil((nowMs - this.#balance / this.#perMs) / this.#tickMs) * this.#tickMs;
      await this.#clock.sleep(dueMs - nowMs, signal);
    }
    // Otherwise subscriptions that end at once could delay all others without limit.
    if (signal.aborted) this.#balance += calls;
    return !signal.aborted;
  }
}
