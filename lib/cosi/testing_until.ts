// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Test helpers that wait for a condition with a timeout, instead of sleeping for a fixed time.
 *
 * @module
 */

import { nextTick } from "../base/tick.ts";
import type { Ref } from "./resource.ts";
import type { RawResource } from "./state/raw_resource.ts";
import type { State, StateEvent } from "./state/state.ts";

/** The timeout for a condition. It is generous, because only a failing test waits this long. */
const DEADLINE_MS = 60_000;
/** The polling interval. */
const POLL_INTERVAL_MS = 2;

/**
 * Retries until `attempt` does not throw, and rethrows its last error on timeout. It runs on every
 * change of the resource and also polls, because a check may read a fake outside the state.
 */
export async function untilChanged<R>(
  state: State,
  ref: Ref,
  attempt: (raw: RawResource | undefined) => R,
): Promise<R> {
  const abort = new AbortController();
  let failure: unknown = new Error("no watch event arrived for the resource");
  let success: { readonly value: R } | undefined;
  let last: StateEvent | undefined;
  const look = (): void => {
    if (last === undefined || success !== undefined) return;
    try {
      success = { value: attempt(last.type === "destroyed" ? undefined : last.resource) };
      abort.abort();
    } catch (error) {
      failure = error;
    }
  };
  const deadline = setTimeout(() => abort.abort(), DEADLINE_MS);
  const looks = setInterval(look, POLL_INTERVAL_MS);
  try {
    for await (const events of await state.watch(ref, { signal: abort.signal })) {
      last = events.at(-1);
      look();
    }
  } catch (error) {
    if (!abort.signal.aborted) throw error;
  } finally {
    clearTimeout(deadline);
    clearInterval(looks);
    abort.abort();
  }
  if (success === undefined) throw failure;
  return success.value;
}

/** Retries until `attempt` does not throw, and rethrows its last error on timeout. */
export async function poll<R>(attempt: () => R): Promise<R> {
  const endMs = Date.now() + DEADLINE_MS;
  for (;;) {
    // Watches deliver in later turns of the event loop than the write that caused them.
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
    try {
      return attempt();
    } catch (error) {
      if (Date.now() > endMs) throw error;
    }
  }
}

/** Waits until an engine has no work left. A chain of events needs several ticks to reach it. */
export async function untilIdle(runtime: { readonly isIdle: boolean }): Promise<void> {
  for (let quiet = 0; quiet < 4; quiet = runtime.isIdle ? quiet + 1 : 0) await nextTick();
}
