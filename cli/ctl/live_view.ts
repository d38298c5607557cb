// SPDX-License-Identifier: AGPL-3.0-or-later

/** Watches several resource types at once, for commands that show live progress. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import type { LiveView, Ref, Resource, ResourceType } from "../../lib/cosi/resource.ts";
import type { Selection, State, StateEvent } from "../../lib/cosi/state/state.ts";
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

/** A state whose reads wait for a restarting server, until a time or until the signal aborts. */
export function acrossRestarts(state: State, untilMs: number, signal?: AbortSignal): RemoteState {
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
  onAway?: () => void,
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
      }, onAway)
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

/** Runs `wait`, and aborts its signal when it has ended or the time is over. */
export async function withTimeout<T>(
  timeoutMs: number,
  operation: string,
  wait: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const stop = new AbortController();
  const expire = async (): Promise<never> => {
    await systemClock.sleep(timeoutMs, stop.signal);
    const message = `${operation} did not finish in time; it continues on the server`;
    throw new CodedError("deadlineExceeded", message);
  };
  try {
    // A timer rings at once if its delay exceeds 31 bits.
    return await Promise.race([wait(stop.signal), ...timeoutMs < 2 ** 31 ? [expire()] : []]);
  } finally {
    stop.abort();
  }
}

const CHECK_MS = 250;

/**
 * Repeats a check until it passes; `false` if the time is over first. The check's state watches
 * each resource that it gets, so a repetition makes no call.
 */
export async function waitFor(
  state: State,
  untilMs: number,
  check: (watched: State) => Promise<boolean>,
): Promise<boolean> {
  const watches = new Map<string, Frames<StateEvent>>();
  const watch = (ref: Ref): Frames<StateEvent> =>
    framesOf((changed, signal) =>
      keepOpen(signal, () => Date.now() < untilMs, async () => {
        for await (const events of await state.watch(ref, { signal })) {
          events.filter(({ type }) => type !== "errored" && type !== "noop").forEach(changed);
        }
      })
    );
  const get: State["get"] = async (ref) => {
    const key = `${ref.type} "${ref.id}"`;
    const frames = watches.get(key) ?? watch(ref);
    watches.set(key, frames);
    const { type, resource }: StateEvent = (await frames.next()).value.view;
    if (type === "destroyed") throw new CodedError("notFound", `${key} does not exist`);
    return resource;
  };
  try {
    while (!await check({ ...state, get })) {
      if (Date.now() >= untilMs) return false;
      await systemClock.sleep(CHECK_MS);
    }
    return true;
  } finally {
    for (const frames of watches.values()) await frames.return(undefined);
  }
}
