// SPDX-License-Identifier: AGPL-3.0-or-later

/** Splits long loops into time slices, so that they do not block the event loop. @module */

import { Slicer } from "../../base/slicer.ts";
import type { Steps } from "../../base/steps.ts";

/** All long loops over resources share one time slice in each tick. */
export const longLoops = new Slicer({ sliceMs: 4, renewal: "turn" });

/** A separate slicer, so that write acknowledgements do not wait behind long lists. */
const answers = new Slicer({ sliceMs: 4 });

/** For a process that runs in virtual time, whose order of events must not depend on real time. */
export function disableTimeSlicing(): void {
  longLoops.disable();
  answers.disable();
}

/** Up to this many items are processed without time slicing. */
const FEW = 64;

/** Filters items with a predicate. Long lists are processed in time slices. */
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

/** Runs a computation in time slices. */
export async function finishInSlices<T>(steps: Steps<T>): Promise<T> {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    const pause = longLoops.pause();
    if (pause !== undefined) await pause;
  }
}

/** The number of promises to resolve before their continuations run. */
const SETTLE_BATCH_SIZE = 8;

/**
 * Calls `settle` for each item, and yields regularly so that the waiting callers can run.
 *
 * Each continuation is short, except during garbage collection of a large heap: V8 then marks for 5
 * ms or more after every 64 KB of allocation.
 */
export async function settleInSlices<T>(
  items: readonly T[],
  settle: (item: T) => void,
): Promise<void> {
  answers.begin();
  for (const [at, item] of items.entries()) {
    settle(item);
    if ((at + 1) % SETTLE_BATCH_SIZE !== 0) continue;
    await undefined;
    const pause = answers.pause();
    if (pause !== undefined) await pause;
  }
}
