// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The in-process resource state. All resources are in memory, and each change is persisted before
 * it becomes visible.
 *
 * Architecture invariant: every change that a reader or watcher has seen survives a crash, unless
 * it is ephemeral or deferred (`write_outage.ts`), and every acknowledged write is visible.
 *
 * @module
 */

import { systemClock } from "../../base/clock.ts";
import { CodedError, codeOf } from "../../base/errors.ts";
import { silentLogger } from "../../base/log.ts";
import type { Instant, Kind, Ref } from "../resource.ts";
import type { StateOptions } from "./state_options.ts";
import type { Store, StoreImage } from "./store.ts";
import type { BacklogBudget } from "./backlog.ts";
import { type Epoch, newCookie } from "./bookmark.ts";
import { type Change, CommitQueue, type Decide } from "./commit_queue.ts";
import { type HistoryLimits, KindEvent } from "./history.ts";
import type { KindTable } from "./kind_table.ts";
import { type LoadOptions, loadState } from "./load.ts";
import { PendingRemovals } from "./pending_removals.ts";
import { ageDecodedSpecs, RawResource } from "./raw_resource.ts";
import { decideCreate, decideDestroy, decideTeardown, decideUpdate, notFound } from "./rules.ts";
import { compileSelection, select } from "./selection.ts";
import { inSlices } from "./slices.ts";
import { createStamp } from "./stamp.ts";
import type {
  OwnedWatch,
  ResourceDraft,
  Selection,
  State,
  StateEvent,
  UpdateOptions,
  WatchKindOptions,
  WatchOptions,
  Writability,
  WriteOptions,
} from "./state.ts";
import { Tables } from "./tables.ts";
import { waitForFinalizers } from "./wait_for_finalizers.ts";
import { startPosition } from "./watch_start.ts";
import { Watcher, type WatcherOptions } from "./watcher.ts";
import { ALWAYS_WRITABLE, WriteOutage } from "./write_outage.ts";

/** The event history limits of each kind: enough for a burst from many machines. */
const HISTORY: HistoryLimits = { events: 4096, bytes: 8 << 20 };

/** The state, with additional methods that are only available in process. */
export interface StateCore extends State {
  readonly writability: Writability;
  /** The resource at this moment, `undefined` when it is not there. */
  peek(ref: Ref): RawResource | undefined;
  /** The resources of a kind at this moment, sorted by ID. For selections that an index serves. */
  snapshot(kind: Kind, selection?: Selection): readonly RawResource[];
  /** Whether a teardown or deletion of the resource is submitted, but not yet acknowledged. */
  isRemovalPending(ref: Ref): boolean;
  /** All namespaces and types that hold or held resources. */
  kinds(): readonly Kind[];
  /** The number of resources by namespace. */
  resourceCounts(): ReadonlyMap<string, number>;
  /** The number of open watches. */
  watchCount(): number;
  /** See {@linkcode Tables.ageHistories} and {@linkcode ageDecodedSpecs}. */
  ageHistories(most: number): void;
  /** Like `create`, but returns no promise if the write is synchronous. May throw synchronously. */
  createNow(draft: ResourceDraft, options: WriteOptions): RawResource | Promise<RawResource>;
  /** Like `update`, but returns no promise if the write is synchronous. May throw synchronously. */
  updateNow(draft: ResourceDraft, options: UpdateOptions): RawResource | Promise<RawResource>;
  /** Opens a watch that is polled with `take` instead of iterated. */
  openWatch(ref: Ref, options: OwnedWatch<WatchOptions>): Watcher;
  /** Opens a watch of a kind that is polled with `take` instead of iterated. */
  openKindWatch(kind: Kind, options: OwnedWatch<WatchKindOptions>): Promise<Watcher>;
  /** Finishes the in-flight writes, ends all watches and closes the store. */
  close(): Promise<void>;
  /** Whether another server may have taken over the store, so that reads may be stale. */
  isFenced(): boolean;
}

/** Opens the state and loads the whole store. If that fails, closes the store and rethrows. */
export function openState(options: StateOptions & LoadOptions<StateCore>): Promise<StateCore> {
  const { clock = systemClock, log = silentLogger, onFailure = () => {} } = options;
  const outage = new WriteOutage(options.store, { clock, log, onFailure });
  return loadState(
    { ...options, store: outage.store },
    (store, image, epochs) => new Core({ ...options, store }, image, epochs, outage),
  );
}

/** Creates a state synchronously, for an empty store. Several states may share the resources. */
export function createState(options: StateOptions, resources: Iterable<RawResource>): StateCore {
  const epoch: Epoch = { cookie: newCookie(), startRevision: 0 };
  const core = new Core(options, { revision: 0, kinds: [] }, [epoch], ALWAYS_WRITABLE);
  for (const resource of resources) core.restore(resource);
  return core;
}

class Core implements StateCore {
  readonly #store: Store;
  readonly #now: () => Instant;
  readonly #epochs: readonly Epoch[];
  readonly #cookie: bigint;
  readonly #queue: CommitQueue;
  readonly #budget: BacklogBudget;
  #closed = false;
  readonly #tables: Tables;
  readonly #removals = new PendingRemovals();

  constructor(
    options: StateOptions,
    image: Pick<StoreImage, "revision" | "kinds">,
    epochs: readonly Epoch[],
    readonly writability: Writability,
  ) {
    this.#store = options.store;
    this.#now = createStamp(options.clock ?? systemClock);
    const limits = { ...HISTORY, ...options.history };
    this.#tables = new Tables(options.isEphemeral ?? (() => false), limits);
    this.#budget = { freeBytes: options.backlogBytes ?? 0 };
    this.#epochs = epochs;
    this.#cookie = epochs[epochs.length - 1]?.cookie ?? 0n;
    for (const kind of image.kinds) this.#tables.forLoading(kind, kind.revision);
    this.#queue = new CommitQueue({
      store: options.store,
      revision: image.revision,
      apply: (changes) => this.#apply(changes),
      onFailure: options.onFailure ?? (() => {}),
      isDeferrable: options.isDeferrable ?? (() => true),
    });
  }

  /** Adds a resource that was loaded from the store. */
  restore(resource: RawResource): void {
    this.#tables.forLoading(resource.metadata).put(resource);
  }

  limitTo(types: ReadonlySet<string> | undefined): void {
    this.#tables.loadedTypes = types;
  }

  /** Makes durable changes visible and publishes them. */
  #apply(changes: readonly Change[]): void {
    const [only] = changes;
    if (only !== undefined && changes.length === 1) {
      only.table.publish([this.#applyOne(only)]);
      return;
    }
    const published = new Map<KindTable, KindEvent[]>();
    for (const change of changes) {
      const event = this.#applyOne(change);
      const events = published.get(change.table);
      if (events === undefined) published.set(change.table, [event]);
      else events.push(event);
    }
    for (const [table, events] of published) table.publish(events);
  }

  #applyOne({ table, id, stored, next, revision }: Change): KindEvent {
    if (next !== undefined) {
      table.put(next);
      const type = stored === undefined ? "created" : "updated";
      return new KindEvent(type, next, stored, revision, this.#cookie);
    }
    table.remove(id);
    // Deleting a missing resource is refused earlier, so `stored` is normally set.
    const last = stored ?? RawResource.tombstone(table.namespace, table.type, id);
    return new KindEvent("destroyed", last, undefined, revision, this.#cookie);
  }

  peek(ref: Ref): RawResource | undefined {
    return this.#tables.find(ref)?.get(ref.id);
  }

  snapshot(kind: Kind, selection: Selection = {}): readonly RawResource[] {
    return select(this.#tables.find(kind), selection, (found, matcher) => found.filter(matcher));
  }

  isRemovalPending(ref: Ref): boolean {
    return this.#removals.has(ref);
  }

  kinds(): readonly Kind[] {
    return Array.from(this.#tables.all(), ({ namespace, type }) => ({ namespace, type }));
  }

  resourceCounts(): ReadonlyMap<string, number> {
    return this.#tables.counts();
  }

  ageHistories(most: number): void {
    this.#tables.ageHistories(most);
    ageDecodedSpecs();
  }

  watchCount(): number {
    return [...this.#tables.all()].reduce((count, table) => count + table.listenerCount, 0);
  }

  get(ref: Ref): Promise<RawResource> {
    const resource = this.peek(ref);
    return resource === undefined ? Promise.reject(notFound(ref)) : Promise.resolve(resource);
  }

  async list(kind: Kind, selection: Selection = {}): Promise<readonly RawResource[]> {
    return await select(this.#tables.find(kind), selection, inSlices);
  }

  async create(draft: ResourceDraft, options: WriteOptions = {}): Promise<RawResource> {
    return await this.createNow(draft, options);
  }

  createNow(draft: ResourceDraft, options: WriteOptions): RawResource | Promise<RawResource> {
    const now = this.#now();
    const ref = draft.metadata;
    const table = this.#tables.obtain(ref);
    // A refused write must not leave behind the table that was created for it.
    const refuse = (error: unknown): never => {
      table.releaseIfUnused();
      throw error;
    };
    try {
      const created = this.#queue.submit(
        table,
        ref.id,
        (stored) => decideCreate(stored, draft, options, now),
        options.isDeferrable,
      );
      if (!(created instanceof Promise)) return stored(created, ref);
      return created.then((resource) => stored(resource, ref), refuse);
    } catch (error) {
      return refuse(error);
    }
  }

  async update(draft: ResourceDraft, options: UpdateOptions = {}): Promise<RawResource> {
    return await this.updateNow(draft, options);
  }

  updateNow(draft: ResourceDraft, options: UpdateOptions): RawResource | Promise<RawResource> {
    const ref = draft.metadata;
    const updated = this.#existing(
      ref,
      options,
      (stored) => decideUpdate(stored, draft, options, this.#now()),
    );
    if (ref.phase === "tearingDown") void this.#removals.track(ref, updated);
    if (updated instanceof Promise) return updated.then((resource) => stored(resource, ref));
    return stored(updated, ref);
  }

  async teardown(ref: Ref, options: WriteOptions = {}): Promise<boolean> {
    const write = this.#existing(
      ref,
      options,
      (old) => decideTeardown(old, ref, options, this.#now()),
    );
    const marked = await this.#removals.track(ref, write);
    return stored(marked, ref).metadata.finalizers.length === 0;
  }

  async destroy(ref: Ref, options: WriteOptions = {}): Promise<void> {
    const write = this.#existing(
      ref,
      options,
      (stored) => void decideDestroy(stored, ref, options),
    );
    await this.#removals.track(ref, write);
  }

  /** Writes to an existing resource, without creating a table for an unknown kind. */
  #existing(
    ref: Ref,
    { isDeferrable }: WriteOptions,
    decide: Decide,
  ): RawResource | undefined | Promise<RawResource | undefined> {
    const table = this.#tables.find(ref);
    if (table === undefined) throw notFound(ref);
    return this.#queue.submit(table, ref.id, decide, isDeferrable);
  }

  async teardownAndDestroy(
    ref: Ref,
    options: WriteOptions & { signal?: AbortSignal } = {},
  ): Promise<void> {
    if (!await this.teardown(ref, options)) {
      await waitForFinalizers(ref, this.openWatch(ref, options));
    }
    try {
      await this.destroy(ref, options);
    } catch (error) {
      // Another caller has already deleted the resource.
      if (codeOf(error) !== "notFound") throw error;
    }
  }

  watch(ref: Ref, options: WatchOptions): Promise<AsyncIterable<readonly StateEvent[]>> {
    return Promise.try(() => this.openWatch(ref, options));
  }

  openWatch(ref: Ref, options: OwnedWatch<WatchOptions>): Watcher {
    const table = this.#tables.obtain(ref);
    const { history } = table;
    const initial: StateEvent[] = [];
    return this.#open(table, options, { id: ref.id, matcher: undefined, initial }, () => {
      const resource = table.get(ref.id);
      const type = resource === undefined ? "destroyed" : "created";
      initial.push(
        new KindEvent(
          type,
          resource ?? RawResource.tombstone(ref.namespace, ref.type, ref.id),
          undefined,
          history.lastRevision,
          this.#cookie,
        ),
      );
    });
  }

  watchKind(
    kind: Kind,
    options: WatchKindOptions,
  ): Promise<AsyncIterable<readonly StateEvent[]>> {
    return this.openKindWatch(kind, options);
  }

  async openKindWatch(kind: Kind, options: OwnedWatch<WatchKindOptions>): Promise<Watcher> {
    const matcher = compileSelection(options);
    const table = this.#tables.obtain(kind);
    const revision = table.history.lastRevision;
    const contents = options.bootstrapContents
      ? table.candidates(options.labelQueries ?? [])
      : undefined;
    const initial: StateEvent[] = [];
    const watcher = this.#open(table, options, { id: undefined, matcher, initial });
    const tombstone = RawResource.tombstone(kind.namespace, kind.type, "");
    if (contents !== undefined) {
      const selected = matcher === undefined ? contents : await inSlices(contents, matcher);
      for (const resource of selected) initial.push({ type: "created", resource });
      initial.push(new KindEvent("bootstrapped", tombstone, undefined, revision, this.#cookie));
    }
    if (options.bootstrapBookmark) {
      initial.push(new KindEvent("noop", tombstone, undefined, revision, this.#cookie));
    }
    return watcher;
  }

  /**
   * Opens a watch of a table.
   *
   * @param onNow Is called when the watch starts now and not at an earlier event.
   */
  #open(
    table: KindTable,
    options: OwnedWatch<WatchKindOptions>,
    watched: Pick<WatcherOptions, "id" | "matcher" | "initial">,
    onNow?: () => void,
  ): Watcher {
    try {
      const [epochs, revision] = [this.#epochs, this.#queue.revision];
      const start = startPosition({ table, id: watched.id, options, epochs, revision });
      if (this.#closed) {
        throw new CodedError("unavailable", "Cannot watch: the state store is closed");
      }
      if (start === undefined) onNow?.();
      const position = start ?? table.history.head;
      return new Watcher({
        table,
        ...watched,
        position,
        budget: this.#budget,
        signal: options.signal,
      });
    } catch (error) {
      // A refused watch must not leave behind the table that was made for it.
      table.releaseIfUnused();
      throw error;
    }
  }

  isFenced(): boolean {
    return this.#store.isFenced?.() ?? false;
  }

  async close(): Promise<void> {
    await this.#queue.close();
    this.#closed = true;
    for (const table of this.#tables.all()) table.closeListeners();
    await this.#store.close();
  }
}

/** Unwraps the result of a write. The queue returns `undefined` only for a deletion. */
function stored(resource: RawResource | undefined, ref: Ref): RawResource {
  if (resource === undefined) throw notFound(ref);
  return resource;
}
