// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Long loops in slices, so that nothing else on the thread waits for them.
 *
 * @module
 */

import { Slicer } from "../../base/slicer.ts";

/** All long loops over resources share one slice of each turn. */
export const longLoops = new Slicer({ sliceMs: 4, renewal: "turn" });

/** Apart from the loops, so that no writer waits for its answer behind long lists. */
const answers = new Slicer({ sliceMs: 4 });

/** So many items are not worth a look at the clock. */
const FEW = 64;

/** The items that pass a test, which may take long for many of them. */
export function inSlices<T>(items: readonly T[], test: (item: T) => boolean): T[] | Promise<T[]> {
  return items.length <= FEW ? items.filter(test) : filterMany(items, test);
}

async function filterMany<T>(
  items: readonly T[],
  test: (item: T) => boolean,
): Promise<T[]> {
  const passed: T[] = [];
  let steps = 0;
  for (const item of items) {
    if (test(item)) passed.push(item);
    const pause = longLoops.step(steps++);
    if (pause !== undefined) await pause;
  }
  return passed;
}

/** Callers that are told before what they do then is let run. */
const TOLD_AT_ONCE = 8;

/**
 * Settles what others wait for, one after the other, and lets them go on in between.
 *
 * What each of them does then is short, but not while the runtime collects a large heap: it marks for
 * 5 ms or more each time when 64 KB were allocated.
 */
export async function settingOff<T>(items: readonly T[], settle: (item: T) => void): Promise<void> {
  answers.begin();
  for (const [at, item] of items.entries()) {
    settle(item);
    if ((at + 1) % TOLD_AT_ONCE !== 0) continue;
    await undefined;
    const pause = answers.pause();
    if (pause !== undefined) await pause;
  }
}
