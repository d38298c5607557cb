// SPDX-License-Identifier: AGPL-3.0-or-later

/** The timeout and abort signal of a controller's call to an external system. @module */

import { CodedError } from "../../base/errors.ts";
import type { CallOptions } from "../plan.ts";
import type { Timer, TimerQueue } from "../../base/timers.ts";

/** The options of a {@linkcode Deadline}. */
export interface DeadlineOptions {
  readonly timers: TimerQueue;
  readonly timeoutMs: number;
  /** Aborts when the engine stops. */
  readonly signal: AbortSignal;
}

const CALLS = new WeakMap<AbortSignal, Set<AbortController>>();

/** The calls that abort with a signal. A listener for each would scan the listeners of all others. */
function callsOf(signal: AbortSignal): Set<AbortController> {
  const known = CALLS.get(signal);
  if (known !== undefined) return known;
  const calls = new Set<AbortController>();
  signal.addEventListener("abort", () => calls.forEach((call) => call.abort(signal.reason)));
  CALLS.set(signal, calls);
  return calls;
}

/** Creates its signal and its timer only when the signal is first used. */
export class Deadline implements CallOptions {
  readonly #options: DeadlineOptions;
  #started: { readonly abort: AbortController; readonly timer: Timer } | undefined;

  constructor(options: DeadlineOptions) {
    this.#options = options;
  }

  get signal(): AbortSignal {
    if (this.#started !== undefined) return this.#started.abort.signal;
    const { timers, timeoutMs, signal } = this.#options;
    const abort = new AbortController();
    const timer = timers.after(
      timeoutMs,
      () =>
        abort.abort(
          new CodedError(
            "deadlineExceeded",
            `Controller timeout: Call took longer than ${timeoutMs} ms`,
          ),
        ),
    );
    if (signal.aborted) abort.abort(signal.reason);
    else callsOf(signal).add(abort);
    this.#started = { abort, timer };
    return abort.signal;
  }

  /** Must be called when the call is over. */
  release(): void {
    if (this.#started === undefined) return;
    this.#started.timer.clear();
    callsOf(this.#options.signal).delete(this.#started.abort);
  }
}
