// SPDX-License-Identifier: AGPL-3.0-or-later

/** Limits how many asynchronous tasks run at once. @module */

import { setImmediate } from "node:timers";

/**
 * Returns a function that runs at most `most` tasks at once. The others wait in order, and start in
 * a later event-loop tick, so that a long queue does not block the thread.
 */
export function limitConcurrency(most: number): <T>(task: () => Promise<T>) => Promise<T> {
  const waiting: (() => void)[] = [];
  let running = 0;
  return async (task) => {
    if (running < most) running++;
    else await new Promise<void>((start) => waiting.push(start));
    try {
      return await task();
    } finally {
      const next = waiting.shift();
      if (next === undefined) running--;
      else setImmediate(next);
    }
  };
}
