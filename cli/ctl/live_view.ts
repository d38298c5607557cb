// SPDX-License-Identifier: AGPL-3.0-or-later

/** Watches several resource types at once, for commands that show live progress. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import type { LiveView, Resource, ResourceType } from "../../lib/cosi/resource.ts";
import type { Selection, State } from "../../lib/cosi/state/state.ts";
import type { Calls } from "../../lib/rpc/client.ts";
import { channelOf, type RemoteState } from "../../lib/cosi/remote/client.ts";
import { decoded } from "../../lib/cosi/typed.ts";

const BACKOFF = { initialMs: 100, maximumMs: 2_000 };

/** About a minute. Until the first read has succeeded, a caller cannot apply its own timeout. */
const FIRST_READ_ATTEMPTS = 35;

/** Whether a call may have failed only because the server restarts. It then knows no services. */
export function isServerAway(error: unknown): boolean {
  return ["unavailable", "unimplemented", "internal", "unknown"].includes(codeOf(error) ?? "");
}

/** A state whose reads wait for a restarting server, until a time. */
export function acrossRestarts(state: State, untilMs: number): RemoteState {
  const retried = async <T>(read: () => Promise<T>): Promise<T> => {
    for (let attempt = 1;; attempt++) {
      try {
        return await read();
      } catch (error) {
        if (!isServerAway(error) || Date.now() >= untilMs) throw error;
      }
      await systemClock.sleep(backoffMs(attempt, BACKOFF));
    }
  };
  // The calls that go through a state's channel only resolve names and read lists.
  const channel: Calls = {
    rawCall: (...args) => retried(() => channelOf(state).rawCall(...args)),
    rawStream: (...args) => channelOf(state).rawStream(...args),
  };
  return {
    ...state,
    channel,
    get: (...args) => retried(() => state.get(...args)),
    list: (...args) => retried(() => state.list(...args)),
  };
}

/** Runs a watch again whenever it ends, as it does when the server restarts. */
export async function keepOpen(
  signal: AbortSignal,
  mayWait: () => boolean,
  watch: () => Promise<void>,
  onAway?: () => void,
): Promise<void> {
  for (let attempt = 1; !signal.aborted; attempt++) {
    await watch().catch((error) => {
      const isRetried = isServerAway(error) && (mayWait() || attempt < FIRST_READ_ATTEMPTS);
      if (signal.aborted) return;
      if (!isRetried) throw error;
      onAway?.();
    });
    await systemClock.sleep(backoffMs(attempt, BACKOFF), signal);
  }
}

type Types = readonly (readonly [ResourceType, Selection?])[];

/** Calls back once all types are read, and after each change, until the signal aborts. */
export async function followTypes(
  state: State,
  types: Types,
  changed: (view: LiveView) => void,
  signal: AbortSignal,
): Promise<void> {
  const all = new Map<ResourceType, ReadonlyMap<string, Resource<ResourceType>>>();
  // The cast is safe: each map holds only resources of the type that is its key.
  const view = ((type: ResourceType) => all.get(type) ?? new Map()) as LiveView;
  await Promise.all(
    types.map(([type, selection]) =>
      keepOpen(signal, () => all.has(type), async () => {
        const batches = await state.watchKind(type, {
          ...selection,
          bootstrapContents: true,
          signal,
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
      })
    ),
  );
}

/** One cluster change causes many events, so they are batched into frames. */
const FRAME_MS = 100;

/** The latest value of a watch, ten times per second, so that a loop can also check its deadline. */
export type Frames<T> = AsyncGenerator<{ view: T; isChanged: boolean }>;

/** Follows the resources of the given types. */
export function liveFrames(state: State, types: Types): Frames<LiveView> {
  return framesOf((changed, signal) => followTypes(state, types, changed, signal));
}

/** Returns the first value that passes the test. */
export async function firstFrame<T>(frames: Frames<T>, test = (_: T) => true): Promise<T> {
  for await (const { view } of frames) if (test(view)) return view;
  throw new TypeError("The frames of a watch have ended without an error");
}

/** Turns a watch with a callback into frames. */
export async function* framesOf<T>(
  follow: (changed: (view: T) => void, signal: AbortSignal) => Promise<void>,
): Frames<T> {
  const stop = new AbortController();
  const first = Promise.withResolvers<T>();
  let changes = 0;
  let latest: T | undefined;
  follow((view) => {
    changes++;
    first.resolve(latest = view);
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
      yield { view: latest ?? view, isChanged };
    }
  } finally {
    stop.abort();
  }
}
