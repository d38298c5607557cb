// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs background loops that poll at an interval and can be woken early by a notification. Polling
 * is needed because notifications may be lost.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import type { Logger } from "../../../lib/base/log.ts";

/**
 * Wakes a single waiter. A notification that arrives while the waiter is busy ends its next wait.
 */
export class Notifier {
  #hasRung = false;
  #wake: (() => void) | undefined;

  readonly ring = (): void => {
    this.#hasRung = true;
    this.#wake?.();
  };

  async wait(ms: number, signal: AbortSignal): Promise<void> {
    if (!this.#hasRung && !signal.aborted) {
      const timer = setTimeout(this.ring, ms);
      signal.addEventListener("abort", this.ring);
      await new Promise<void>((resolve) => this.#wake = resolve);
      clearTimeout(timer);
      signal.removeEventListener("abort", this.ring);
    }
    this.#hasRung = false;
  }
}

export interface Repetition {
  /** The log message for a failure. Only the first of consecutive failures is logged. */
  readonly failure: string;
  readonly everyMs: number;
  readonly bell?: Notifier;
}

/** Repeats `work` until the signal aborts, and continues after errors. */
export async function repeat(
  { log, signal }: { log: Logger; signal: AbortSignal },
  { failure, everyMs, bell = new Notifier() }: Repetition,
  work: () => Promise<unknown>,
): Promise<void> {
  for (let hasFailed = false; !signal.aborted;) {
    try {
      await work();
      hasFailed = false;
      await bell.wait(everyMs, signal);
    } catch (error) {
      if (!hasFailed && !signal.aborted) log.warn(failure, { error });
      hasFailed = true;
      await systemClock.sleep(Math.min(everyMs, 2000), signal);
    }
  }
}
