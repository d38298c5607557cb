// SPDX-License-Identifier: AGPL-3.0-or-later

/** Values of the server with the state that they are in. @module */

import { codeOf } from "../../../base/errors.ts";

/** Something of the server, as far as the page has it. */
export interface Remote<T> {
  /** May be a part while loading, and the last one after a failure or when it is gone. */
  readonly value: T | undefined;
  readonly status: "loading" | "ready" | "failed" | "forbidden" | "gone";
  readonly error?: unknown;
  retry(): void;
}

/** What has only just been asked for. */
export const LOADING: Remote<never> = { value: undefined, status: "loading", retry() {} };

/** What becomes of a value after an error: it stays readable, unless the right to it has ended. */
export function failed<T>(last: T | undefined, error: unknown, retry: () => void): Remote<T> {
  return codeOf(error) === "permissionDenied"
    ? { value: undefined, status: "forbidden", error, retry }
    : { value: last, status: "failed", error, retry };
}

/** Another value in the same state. */
export function mapRemote<T, U>(remote: Remote<T>, map: (value: T) => U | undefined): Remote<U> {
  return { ...remote, value: remote.value === undefined ? undefined : map(remote.value) };
}

const WORST_FIRST = ["forbidden", "failed", "loading", "gone", "ready"];

/** Two values, in the worse of their states. */
export function both<A, B>(a: Remote<A>, b: Remote<B>): Remote<[A, B]> {
  return {
    ...WORST_FIRST.indexOf(a.status) <= WORST_FIRST.indexOf(b.status) ? a : b,
    value: a.value === undefined || b.value === undefined ? undefined : [a.value, b.value],
    retry() {
      for (const one of [a, b]) if (one.status !== "ready") one.retry();
    },
  };
}
