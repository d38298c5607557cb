// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Values that are mostly there at once. A reconcile reads dozens of them, and a promise for each
 * costs more than the read.
 *
 * @module
 */

/** A value, or the promise of one. */
export type Awaitable<T> = T | Promise<T>;

/** Goes on with a value, at once where it is there; then an error is thrown at once too. */
export function andThen<A, B>(value: Awaitable<A>, next: (value: A) => Awaitable<B>): Awaitable<B> {
  return value instanceof Promise ? value.then(next) : next(value);
}
