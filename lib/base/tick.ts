// SPDX-License-Identifier: AGPL-3.0-or-later

/** Functions that yield to the event loop, so that other work can run. @module */

import { setImmediate } from "node:timers";

/** Yields for one event-loop tick. A timer of 0 ms would wait for at least 1 ms. */
export function nextTick(): Promise<void> {
  return new Promise((resolve) => void setImmediate(resolve));
}

/** Yields for about a millisecond, during which other work can run for any number of ticks. */
export function nextTimerTick(): Promise<void> {
  return new Promise((resolve) => void setTimeout(resolve, 0));
}
