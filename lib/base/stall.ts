// SPDX-License-Identifier: AGPL-3.0-or-later

/** An inactivity timeout for streams of unknown length, such as etcd snapshots. @module */

import { isOverdue } from "./event_loop_lag.ts";
import { CodedError } from "./errors.ts";

const STALL_MS = 120_000;

/**
 * Aborts a stream that yields nothing for `stallMs`. The time that the reader spends on an item
 * does not count.
 */
export async function* withStallTimeout<T>(
  who: string,
  signal: AbortSignal,
  open: (signal: AbortSignal) => AsyncIterable<T>,
  stallMs = STALL_MS,
): AsyncGenerator<T> {
  const stop = new AbortController();
  let sinceMs = performance.now();
  const timer = setInterval(
    () => isOverdue(sinceMs, stallMs, performance.now()) && stop.abort(),
    stallMs / 4,
  );
  try {
    for await (const item of open(AbortSignal.any([signal, stop.signal]))) {
      sinceMs = Infinity;
      yield item;
      sinceMs = performance.now();
    }
  } catch (error) {
    if (!stop.signal.aborted) throw error;
    throw new CodedError("deadlineExceeded", `${who} sent nothing for ${stallMs / 1000} s`);
  } finally {
    clearInterval(timer);
    stop.abort();
  }
}
