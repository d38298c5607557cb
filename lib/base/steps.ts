// SPDX-License-Identifier: AGPL-3.0-or-later

/** Pure computations that a caller may run at once, or with pauses for other work. @module */

/** A computation that yields wherever it may be paused. */
export type Steps<T> = Generator<undefined, T, undefined>;

/** Runs all steps without a pause. */
export function finish<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}
