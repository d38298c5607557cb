// SPDX-License-Identifier: AGPL-3.0-or-later

/** The deadline of a client's call. @module */

import { listenedSince, RECHECK_MS } from "../../base/event_loop_lag.ts";
import type { RoundTrip } from "../../base/round_trip.ts";
import type { Timer } from "../../base/timers.ts";
import { fineTimers } from "../stream/timers.ts";

/** No extension lets a call wait longer for its connection, because its reason may be outdated. */
const MAX_UNSENT_MS = 30_000;

/** With a round trip, a deadline follows it and counts listening time. Otherwise it is fixed. */
export class CallDeadline {
  readonly #startMs = performance.now();
  readonly #timeoutMs: number;
  readonly #roundTrip: RoundTrip | undefined;
  readonly #timer: Timer;
  /** Whether the call has a stream. */
  isSent = false;

  constructor(timeoutMs: number, roundTrip: RoundTrip | undefined, expire: () => void) {
    this.#timeoutMs = timeoutMs;
    this.#roundTrip = roundTrip;
    this.#timer = fineTimers.after(timeoutMs, (nowMs) => {
      const { leftMs } = this;
      if (leftMs < 1) expire();
      else this.#timer.set(nowMs + Math.max(leftMs, RECHECK_MS));
    });
  }

  /** The whole time that the call may take. */
  get limitMs(): number {
    return this.#roundTrip?.extend(this.#timeoutMs) ?? this.#timeoutMs;
  }

  /** The deadline without any extension, by `performance.now()`. */
  get fixedEndMs(): number {
    return this.#startMs + this.#timeoutMs;
  }

  get leftMs(): number {
    const elapsedMs = performance.now() - this.#startMs;
    if (this.#roundTrip === undefined) return this.#timeoutMs - elapsedMs;
    const leftMs = this.limitMs - listenedSince(this.#startMs);
    if (this.isSent) return leftMs;
    return Math.min(leftMs, Math.max(this.#timeoutMs, MAX_UNSENT_MS) - elapsedMs);
  }

  /** Stops the timer. */
  end(isAnswered: boolean): void {
    this.#timer.clear();
    if (isAnswered) this.#roundTrip?.noteReply(this.#startMs);
  }
}
