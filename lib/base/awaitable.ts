// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Helpers for values that are usually available synchronously but may be a promise. A reconcile
 * reads dozens of resources, and a promise for each costs more than the read itself.
 *
 * @module
 */

/** A value, or the promise of one. */
export type Awaitable<T> = T | Promise<T>;

/** Like `then`, but runs `next` synchronously, errors included, if the value is not a promise. */
export function andThen<A, B>(value: Awaitable<A>, next: (value: A) => Awaitable<B>): Awaitable<B> {
  return value instanceof Promise ? value.then(next) : next(value);
}

/** Throws the first failure only when all work has ended, so that none outlasts a lock. */
export async function allFinished(work: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(work)) {
    if (result.status === "rejected") throw result.reason;
  }
}
