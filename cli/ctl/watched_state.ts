// SPDX-License-Identifier: AGPL-3.0-or-later

/** A state that answers repeated reads from watches. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { State, StateEvent } from "../../lib/cosi/state/state.ts";
import type { Frames } from "./live_view.ts";

type Contents = ReadonlyMap<string, RawResource>;
type Batches = AsyncIterable<readonly StateEvent[]>;

const CHECK_MS = 250;

/**
 * Yields the state after each change of what was read from it, and at an interval. A watch that has
 * ended is forgotten, so the next read opens it again, or fails while the server is away.
 */
export async function* watchedFrames(state: State, everyMs = CHECK_MS): Frames<State> {
  const stop = new AbortController();
  const { signal } = stop;
  const watches = new Map<string, Promise<Contents>>();
  let changed = new AbortController();

  const watch = (key: string, open: () => Promise<Batches>, isList: boolean): Promise<Contents> => {
    const { promise, resolve, reject } = Promise.withResolvers<Contents>();
    const read = async (): Promise<void> => {
      const contents = new Map<string, RawResource>();
      let isComplete = false;
      for await (const events of await open()) {
        if (isComplete) changed.abort();
        for (const { type, resource } of events) {
          const isPresent = type === "created" || type === "updated";
          if (isPresent) contents.set(resource.metadata.id, resource);
          else if (type === "destroyed") contents.delete(resource.metadata.id);
          isComplete ||= isList ? type === "bootstrapped" : isPresent || type === "destroyed";
        }
        if (isComplete) resolve(contents);
      }
      throw new CodedError("unavailable", "The server has ended a watch");
    };
    read().catch((error) => {
      watches.delete(key);
      reject(error);
    });
    return promise;
  };
  const contentsOf = (key: string, open: () => Promise<Batches>, isList = false) =>
    watches.getOrInsertComputed(key, () => watch(key, open, isList));

  const view: State = {
    ...state,
    async get(ref) {
      const key = `${ref.type} "${ref.id}"`;
      const [found] = (await contentsOf(key, () => state.watch(ref, { signal }))).values();
      if (found === undefined) throw new CodedError("notFound", `${key} does not exist`);
      return found;
    },
    async list(kind, selection) {
      const open = () => state.watchKind(kind, { ...selection, bootstrapContents: true, signal });
      const contents = await contentsOf(JSON.stringify([kind.type, selection]), open, true);
      return [...contents].sort(([a], [b]) => a < b ? -1 : 1).map(([, resource]) => resource);
    },
  };
  try {
    for (;; await systemClock.sleep(everyMs, changed.signal)) {
      changed = new AbortController();
      yield { view, isChanged: true };
    }
  } finally {
    stop.abort();
  }
}
