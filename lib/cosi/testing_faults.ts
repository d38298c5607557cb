// SPDX-License-Identifier: AGPL-3.0-or-later

/** Wraps a `State` to inject failures into its calls, for tests and simulations. @module */

import type { Kind, Ref } from "./resource.ts";
import type { State, StateEvent } from "./state/state.ts";

/** A call of the state. */
export interface StateCall {
  readonly verb: keyof State;
  readonly on: Kind | Ref;
}

/** Hooks around the calls of a state. Each may throw to fail the call or its response. */
export interface Faults {
  /** Runs before the call. If it throws, the call has no effect. */
  readonly before?: (call: StateCall) => void | Promise<void>;
  /** Runs after the call. If it throws, the call took effect but its response is lost. */
  readonly after?: (call: StateCall) => void | Promise<void>;
  /** Runs before a batch of watch events is delivered. */
  readonly onEvents?: (kind: Kind, events: readonly StateEvent[]) => void;
}

/** Wraps a state so that its calls run the fault hooks. */
export function faultyState(state: State, faults: Faults): State {
  async function around<T>(verb: keyof State, on: Kind | Ref, call: () => Promise<T>): Promise<T> {
    await faults.before?.({ verb, on });
    const answer = await call();
    await faults.after?.({ verb, on });
    return answer;
  }
  async function* events(
    kind: Kind,
    batches: AsyncIterable<readonly StateEvent[]>,
  ): AsyncGenerator<readonly StateEvent[]> {
    for await (const batch of batches) {
      faults.onEvents?.(kind, batch);
      yield batch;
    }
  }
  return {
    get: (ref) => around("get", ref, () => state.get(ref)),
    list: (kind, selection) => around("list", kind, () => state.list(kind, selection)),
    create: (draft, options) =>
      around("create", draft.metadata, () => state.create(draft, options)),
    update: (draft, options) =>
      around("update", draft.metadata, () => state.update(draft, options)),
    teardown: (ref, options) => around("teardown", ref, () => state.teardown(ref, options)),
    destroy: (ref, options) => around("destroy", ref, () => state.destroy(ref, options)),
    teardownAndDestroy: (ref, options) =>
      around("teardownAndDestroy", ref, () => state.teardownAndDestroy(ref, options)),
    watch: async (ref, options) =>
      events(ref, await around("watch", ref, () => state.watch(ref, options))),
    watchKind: async (kind, options) =>
      events(kind, await around("watchKind", kind, () => state.watchKind(kind, options))),
  };
}
