// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `Remote` wraps a value from the server with its loading status: loading, ready, failed, forbidden
 * or deleted.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";

/** A value from the server and its loading status. */
export interface Remote<T> {
  /** May be partial while loading. After a failure or deletion, this is the last known value. */
  readonly value: T | undefined;
  readonly status: "loading" | "ready" | "failed" | "forbidden" | "gone";
  readonly error?: unknown;
  retry(): void;
}

/** The initial state, before any response. */
export const LOADING: Remote<never> = { value: undefined, status: "loading", retry() {} };

/** Returns the state after an error. The last value is kept unless permission was denied. */
export function failed<T>(last: T | undefined, error: unknown, retry: () => void): Remote<T> {
  return codeOf(error) === "permissionDenied"
    ? { value: undefined, status: "forbidden", error, retry }
    : { value: last, status: "failed", error, retry };
}

/** Transforms the value and keeps the status. */
export function mapRemote<T, U>(remote: Remote<T>, map: (value: T) => U | undefined): Remote<U> {
  return { ...remote, value: remote.value === undefined ? undefined : map(remote.value) };
}

const WORST_FIRST = ["forbidden", "failed", "loading", "gone", "ready"];

/** Combines two values, with the worse of their statuses. */
export function both<A, B>(a: Remote<A>, b: Remote<B>): Remote<[A, B]> {
  return {
    ...WORST_FIRST.indexOf(a.status) <= WORST_FIRST.indexOf(b.status) ? a : b,
    value: a.value === undefined || b.value === undefined ? undefined : [a.value, b.value],
    retry() {
      for (const one of [a, b]) if (one.status !== "ready") one.retry();
    },
  };
}
