// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A time limit whose timer goes with it.
 *
 * @module
 */

/** Timers take anything longer, 24 days, for no time at all. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/** Aborts after a time, or with `outer`. */
export function deadline(
  ms: number,
  outer: AbortSignal,
): Disposable & { readonly signal: AbortSignal } {
  const own = new AbortController();
  const timer = setTimeout(() => own.abort(), Math.min(ms, MAX_TIMER_MS));
  return {
    signal: AbortSignal.any([own.signal, outer]),
    [Symbol.dispose]: () => clearTimeout(timer),
  };
}
