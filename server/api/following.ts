// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets a service follow the resources that a controller writes. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";

/** Yields at once, and then after changes of a type, until the signal aborts. */
export async function* changesOf(state: StateCore, type: ResourceType, signal: AbortSignal) {
  const end = new AbortController();
  try {
    const batches = await state.watchKind(type, { signal: AbortSignal.any([signal, end.signal]) });
    yield;
    for await (const _ of batches) yield;
  } finally {
    end.abort();
  }
}

/** Waits until `find` returns a truthy value. It is called after each change of a type. */
export async function untilFound<T>(
  state: StateCore,
  type: ResourceType,
  signal: AbortSignal,
  find: () => T | false | undefined,
): Promise<T> {
  for await (const _ of changesOf(state, type, signal)) {
    const found = find();
    if (found) return found;
  }
  throw new CodedError(
    "unavailable",
    "The request is stored, but was not confirmed; check its result",
  );
}
