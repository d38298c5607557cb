// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a few sessions begin at a time.
 *
 * Thousands that begin together all hold their buffers at once, and take so long that all of them run
 * into their deadlines and begin again.
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";

/** Options of {@linkcode createStarts}. */
export interface StartsOptions {
  readonly atOnce: number;
  /** After this time a start no longer counts: machines that do not answer keep nobody waiting. */
  readonly patienceMs: number;
  readonly clock: Clock;
}

/**
 * Waits for a turn, in the order of asking, or until the signal aborts. The result ends the turn and
 * may be called again.
 */
export type BeginStart = (signal: AbortSignal) => Promise<() => void>;

/** Creates an empty line. */
export function createStarts({ atOnce, patienceMs, clock }: StartsOptions): BeginStart {
  const waiting = new Set<() => void>();
  let running = 0;
  const serve = (): void => {
    for (const wake of waiting) {
      if (running >= atOnce) return;
      wake();
    }
  };
  const begin = (): () => void => {
    running++;
    let turn: AbortController | undefined = new AbortController();
    void clock.sleep(patienceMs, turn.signal).then(() => {
      turn = undefined;
      running--;
      serve();
    });
    return () => turn?.abort("the turn is over");
  };
  return (signal) =>
    new Promise((resolve) => {
      const wake = (): void => {
        waiting.delete(wake);
        signal.removeEventListener("abort", wake);
        resolve(signal.aborted ? () => {} : begin());
      };
      if (signal.aborted || running < atOnce) return wake();
      waiting.add(wake);
      signal.addEventListener("abort", wake);
    });
}
