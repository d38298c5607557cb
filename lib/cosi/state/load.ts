// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Loads a store into a state, optionally a few types first.
 *
 * Invariant: nothing is written before the whole store has proved readable.
 *
 * @module
 */

import { type Clock, systemClock } from "../../base/clock.ts";
import { type Logger, silentLogger } from "../../base/log.ts";
import { type Epoch, EPOCHS_KEPT, newCookie } from "./bookmark.ts";
import type { RawResource } from "./raw_resource.ts";
import { sharingMetadata } from "./shared_metadata.ts";
import { longLoops } from "./slices.ts";
import { extendStore, type Store, type StoreImage } from "./store.ts";

/** A reader that starts before the bulk of the state is loaded, if the store can do that. */
export interface EarlyReader<S> {
  readonly types: ReadonlySet<string>;
  /** The format that it understands. It is not started on another one. */
  readonly format: number;
  /**
   * Until the load ends, other types throw `unavailable` and writes wait. The load continues when
   * this resolves, so it must not wait for a write.
   */
  start(state: S): Promise<void>;
}

export interface LoadOptions<S> {
  readonly store: Store;
  readonly clock?: Clock;
  readonly log?: Logger;
  /** The format that the store writes. A state of it opens even if the store refuses writes. */
  readonly format?: number;
  readonly early?: EarlyReader<S> | undefined;
}

interface Loadable {
  restore(resource: RawResource): void;
  /** Refuses the use of other types; `undefined` allows all. */
  limitTo(types: ReadonlySet<string> | undefined): void;
}

/** If the store cannot be read, closes the store and rethrows its error. */
export async function loadState<S>(
  { store, early, format, log = silentLogger, clock = systemClock }: LoadOptions<S>,
  create: (store: Store, image: StoreImage, epochs: readonly Epoch[]) => S & Loadable,
): Promise<S> {
  const start = clock.nowMs();
  const loaded = Promise.withResolvers<void>();
  loaded.promise.catch(() => {});
  const commit: Store["commit"] = (batch) => loaded.promise.then(() => store.commit(batch));
  try {
    const image = await store.load();
    const epoch: Epoch = { cookie: newCookie(), startRevision: image.revision };
    const epochs = [...image.epochs.slice(1 - EPOCHS_KEPT), epoch];
    const state = create(early ? extendStore(store, { commit }) : store, image, epochs);
    let done: ReadonlySet<string> | undefined;
    if (early !== undefined && image.readTypes !== undefined && image.format === early.format) {
      done = early.types;
      for (const resource of await image.readTypes(done)) state.restore(resource);
      state.limitTo(done);
      await early.start(state);
    }
    let count = 0;
    for (const [type, resources] of await readByType(image.resources)) {
      count += resources.length;
      if (!done?.has(type)) await restoreInOrder(state, resources);
    }
    state.limitTo(undefined);
    if (!store.immediate) {
      // A new state and a new format must be stored before anything relies on them.
      const isDeferrable = image.revision > 0 && image.format === format;
      await store.commit({ changes: [], revision: image.revision, epochs, isDeferrable });
      log.info("state loaded", { count, durationMs: clock.nowMs() - start });
    }
    loaded.resolve();
    return state;
  } catch (error) {
    loaded.reject(error);
    await store.close();
    throw error;
  }
}

async function readByType(pieces: StoreImage["resources"]): Promise<Map<string, RawResource[]>> {
  const byType = new Map<string, RawResource[]>();
  for await (const resources of sharingMetadata(pieces)) {
    for (const resource of resources) {
      const { type } = resource.metadata;
      if (byType.get(type)?.push(resource) === undefined) byType.set(type, [resource]);
    }
  }
  return byType;
}

/** In the store's order, each insertion would search another table, and miss the CPU's cache. */
async function restoreInOrder(state: Loadable, resources: RawResource[]): Promise<void> {
  resources.sort((a, b) => a.metadata.id < b.metadata.id ? -1 : 1);
  let steps = 0;
  for (const resource of resources) {
    state.restore(resource);
    const pause = longLoops.step(steps++);
    if (pause !== undefined) await pause;
  }
}
