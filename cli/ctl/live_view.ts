// SPDX-License-Identifier: AGPL-3.0-or-later

/** Watches several resource types at once, for commands that show live progress. @module */

import { systemClock } from "../../base/clock.ts";
import { codeOf } from "../../base/errors.ts";
import { backoffMs } from "../../base/retry.ts";
import type { LiveView, Resource, ResourceType } from "../../cosi/resource.ts";
import type { Selection, State } from "../../cosi/state/state.ts";
import { decoded } from "../../cosi/typed.ts";

const BACKOFF = { initialMs: 100, maximumMs: 2_000 };

/** About a minute. Until the first read has succeeded, a caller cannot apply its own timeout. */
const FIRST_READ_ATTEMPTS = 35;

/** Whether a call may have failed only because the server restarts. It then knows no services. */
export function isServerAway(error: unknown): boolean {
  return ["unavailable", "unimplemented", "internal", "unknown"].includes(codeOf(error) ?? "");
}

/** A state whose reads wait for a restarting server, until a time or until the signal aborts. */
export function acrossRestarts(state: State, untilMs: number, signal?: AbortSignal): State {
  const retried = async <T>(read: () => Promise<T>): Promise<T> => {
    for (let attempt = 1;; attempt++) {
      try {
        return await read();
      } catch (error) {
        if (!isServerAway(error) || Date.now() >= untilMs || signal?.aborted) throw error;
      }
      await systemClock.sleep(backoffMs(attempt, BACKOFF), signal);
    }
  };
  return {
    ...state,
    get: (...args) => retried(() => state.get(...args)),
    list: (...args) => retried(() => state.list(...args)),
  };
}

/**
 * Calls back once all types are read, and after each change, until the signal aborts. A watch that
 * ends, as some do when the server restarts, is opened again.
 */
export async function followTypes(
  state: State,
  types: readonly (readonly [ResourceType, Selection?])[],
  changed: (view: LiveView) => void,
  signal: AbortSignal,
): Promise<void> {
  const all = new Map<ResourceType, ReadonlyMap<string, Resource<ResourceType>>>();
  // The cast is safe: each map holds only resources of the type that is its key.
  const view = ((type: ResourceType) => all.get(type) ?? new Map()) as LiveView;
  await Promise.all(types.map(async ([type, selection]) => {
    for (let attempt = 1; !signal.aborted; attempt++) {
      const batches = await state.watchKind(type, { ...selection, bootstrapContents: true, signal })
        .catch((error) => {
          const mayWait = all.has(type) || attempt < FIRST_READ_ATTEMPTS;
          if (mayWait && (signal.aborted || isServerAway(error))) return [];
          throw error;
        });
      const resources = new Map<string, Resource<ResourceType>>();
      for await (const events of batches) {
        for (const { type: event, resource } of events) {
          if (event === "bootstrapped") all.set(type, resources);
          else if (event === "destroyed") resources.delete(resource.metadata.id);
          else if (event === "created" || event === "updated") {
            resources.set(resource.metadata.id, decoded(type, resource));
          }
        }
        if (all.size === types.length) changed(view);
      }
      await systemClock.sleep(backoffMs(attempt, BACKOFF), signal);
    }
  }));
}

/** One cluster change causes many events, so they are batched into frames. */
const FRAME_MS = 100;

/** Yields the current resources of the given types ten times per second. */
export async function* liveFrames(
  state: State,
  types: readonly (readonly [ResourceType, Selection?])[],
): AsyncGenerator<{ view: LiveView; isChanged: boolean }> {
  const stop = new AbortController();
  const first = Promise.withResolvers<LiveView>();
  let changes = 0;
  followTypes(state, types, (view) => {
    changes++;
    first.resolve(view);
  }, stop.signal).catch((error) => {
    first.reject(error);
    stop.abort(error);
  });
  try {
    const view = await first.promise;
    for (let shown = 0;; await systemClock.sleep(FRAME_MS, stop.signal)) {
      stop.signal.throwIfAborted();
      const isChanged = shown !== changes;
      shown = changes;
      yield { view, isChanged };
    }
  } finally {
    stop.abort();
  }
}
