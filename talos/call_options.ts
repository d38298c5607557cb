// SPDX-License-Identifier: AGPL-3.0-or-later

/** The deadline and the signal of a Talos API call. @module */

/** Options of each call. */
export interface TalosCallOptions {
  readonly signal?: AbortSignal;
  /** Overrides the default timeout. */
  readonly timeoutMs?: number;
}

const CALL_TIMEOUT_MS = 30_000;

/** Adds the deadline, unless the caller has set one. */
export function withTimeout(
  options: TalosCallOptions = {},
  timeoutMs = CALL_TIMEOUT_MS,
): { timeoutMs: number; signal?: AbortSignal } {
  return {
    timeoutMs: options.timeoutMs ?? timeoutMs,
    ...(options.signal === undefined ? {} : { signal: options.signal }),
  };
}
