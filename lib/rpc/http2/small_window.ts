// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Delays sending while an HTTP/2 flow-control window is very small.
 *
 * A peer that opens its window a few bytes at a time could keep the server busy with tiny writes.
 * Data is therefore sent only when the window is large enough, or after a short delay.
 *
 * @module
 */

import type { Timer } from "../../base/timers.ts";
import { fineTimers } from "../stream/timers.ts";
import { yieldIfBusy } from "../stream/fair_scheduling.ts";

/** The smallest window, in bytes, for which a part of the pending data is sent without delay. */
const WORTHWHILE_BYTES = 256;

// TCP has a similar delay, of 0.1 to 1 s (RFC 1122 §4.2.3.4).
const MAX_DELAY_MS = 200;

/** The session methods that {@linkcode SmallWindow} calls. */
export interface WindowSession {
  noteSmallWindow(): void;
  protect(work: () => void): void;
}

/** Delays sending while one flow-control window is small. */
export class SmallWindow {
  readonly #session: WindowSession;
  readonly #onMoment: () => void;
  #timer: Timer | undefined;
  #hasPassed = false;

  /** @param onDelayEnd Called when the delay has passed and data may be sent despite the window. */
  constructor(session: WindowSession, onDelayEnd: () => void) {
    this.#session = session;
    this.#onMoment = onDelayEnd;
  }

  /** Whether a part of the pending data may be sent now. If not, starts the delay. */
  isWorthwhile(window: number): boolean {
    if (window >= WORTHWHILE_BYTES || this.#hasPassed) {
      this.stop();
      return true;
    }
    if (this.#timer === undefined) {
      this.#session.noteSmallWindow();
      const timer = fineTimers.after(MAX_DELAY_MS, () => void this.#pass(timer));
      this.#timer = timer;
    }
    return false;
  }

  /** Whether the delay is running and a window of this size is still too small to end it. */
  isDelaying(window: number): boolean {
    return this.#timer !== undefined && window < WORTHWHILE_BYTES;
  }

  /** Cancels the delay. */
  stop(): void {
    this.#timer?.clear();
    this.#timer = undefined;
    this.#hasPassed = false;
  }

  async #pass(timer: Timer): Promise<void> {
    // A peer with such a small window gets low priority.
    const turn = yieldIfBusy();
    if (turn !== undefined) await turn;
    if (this.#timer !== timer) return;
    this.#timer = undefined;
    this.#hasPassed = true;
    this.#session.protect(this.#onMoment);
  }
}
