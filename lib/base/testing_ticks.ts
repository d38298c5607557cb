// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test helpers that count event-loop ticks and block the thread, for tests of time slicing.
 *
 * @module
 */

import { setImmediate } from "node:timers";

/**
 * Counts event-loop ticks while `work` runs. `work` gets a function that returns the current count.
 */
export async function countTicks(
  work: (turn: () => number) => Promise<unknown>,
): Promise<number> {
  let turn = 0;
  let goesOn = true;
  const count = (): void => {
    turn++;
    if (goesOn) setImmediate(count);
  };
  setImmediate(count);
  await work(() => turn);
  goesOn = false;
  return turn;
}

/** Blocks the thread with a busy loop. */
export function busy(ms: number): void {
  const end = performance.now() + ms;
  while (performance.now() < end);
}
