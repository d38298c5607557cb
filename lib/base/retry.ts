// SPDX-License-Identifier: AGPL-3.0-or-later

/** Retries failed operations, with exponential backoff and jitter. @module */

import { type Clock, systemClock } from "./clock.ts";
import { codeOf, type ErrorCode } from "./errors.ts";

export interface BackoffOptions {
  /** Wait before the second attempt, in milliseconds. */
  readonly initialMs: number;
  /** Upper bound of the wait, in milliseconds. */
  readonly maximumMs: number;
  /** The source of jitter; returns a number in [0, 1). */
  readonly random?: () => number;
}

/**
 * The delay after failed attempt number `attempt` (the first is 1), in milliseconds. It doubles
 * with each attempt up to the maximum, and jitter shortens it by up to half.
 */
export function backoffMs(attempt: number, options: BackoffOptions): number {
  const { initialMs, maximumMs, random = Math.random } = options;
  const full = Math.min(maximumMs, initialMs * 2 ** Math.min(attempt - 1, 30));
  return Math.round(full * (1 - random() / 2));
}

/** The `random` of a backoff without jitter. */
export function noJitter(): number {
  return 0;
}

export interface RetryOptions {
  /** The error codes after which another attempt may succeed. */
  readonly on: readonly ErrorCode[];
  readonly attempts: number;
  /** Without it, the next attempt starts at once. */
  readonly backoff?: BackoffOptions;
  /** The attempts are counted anew whenever this number has grown. */
  readonly progress?: () => number;
  readonly clock?: Pick<Clock, "sleep">;
  readonly signal?: AbortSignal;
}

/** Runs an operation until it succeeds, and throws its last error otherwise. */
export async function retry<T>(options: RetryOptions, run: () => Promise<T>): Promise<T> {
  const { on, attempts, backoff, progress = () => 0, clock = systemClock, signal } = options;
  for (let attempt = 1;; attempt++) {
    const before = progress();
    try {
      return await run();
    } catch (error) {
      if (progress() > before) attempt = 1;
      const isTemporary = on.some((code) => code === codeOf(error));
      if (!isTemporary || attempt >= attempts || signal?.aborted) throw error;
      if (backoff) await clock.sleep(backoffMs(attempt, backoff), signal);
    }
  }
}

/** Runs a read-modify-write of a resource, and repeats it after a conflict with another writer. */
export function retryOnConflict<T>(readAndWrite: () => Promise<T>, attempts = 5): Promise<T> {
  return retry({ on: ["conflict", "alreadyExists"], attempts }, readAndWrite);
}
