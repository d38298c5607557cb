// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps the large collections of clusters, reduced, for as long as they are read. Each is listed once
 * and then watched, as by an informer.
 *
 * Each watch is short, so a connection that has died silently is replaced within seconds. A collection
 * that cannot be watched is dropped, and the next read lists it again.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { Slicer } from "../../lib/base/slicer.ts";
import type { CallOptions, KubernetesCaller } from "./caller.ts";
import { type Collection, isSame, mayLag, MIN_CACHED, reducePage, sharing } from "./collections.ts";
import { asText, asTree, type Tree } from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";
import { asQuery, listPages, type Page, readPage, watchOnce } from "./watch.ts";

/** The API server ends each watch after this time. */
const WATCH_SECONDS = 10;

/** A watch that has not ended after this time has lost its connection, in ms. */
const SILENCE_MS = 15_000;

/** The least time between the starts of two watches, in ms. */
const PAUSE_MS = 1_000;

/** A cluster's pods are dropped from memory when nothing has read them for this long. @limit Clusters */
const UNREAD_MS = 15 * 60_000;

/** Bounds the effect of an API server whose watches omit changes, in ms. */
const MAX_AGE_MS = 60 * 60_000;

/** Waiters that work for long get an event-loop tick each. */
const turns = new Slicer({ sliceMs: 4 });

type Caller = Pick<KubernetesCaller, "call" | "stream">;

interface Ports {
  readonly caller: Caller;
  readonly clock: Clock;
  /** Lets other work use the thread. */
  readonly pause: () => Promise<void>;
}

/** The reduced objects of one collection of one cluster. */
class Informer<T> {
  readonly stop = new AbortController();
  /** Settles when the list has ended. */
  readonly listed: Promise<void>;
  readonly #collection: Collection<T>;
  readonly #caller: Caller;
  readonly #clock: Clock;
  readonly #pause: Ports["pause"];
  readonly #objects = new Map<string, T>();
  #array: readonly T[] | undefined;
  #version = "";
  #target: KubernetesTarget;
  #readMs: number;

  constructor(
    { caller, clock, pause }: Ports,
    target: KubernetesTarget,
    collection: Collection<T>,
    first: Page,
  ) {
    this.#caller = caller;
    this.#clock = clock;
    this.#pause = pause;
    this.#target = target;
    this.#collection = collection;
    this.#readMs = clock.nowMs();
    this.listed = this.#list(this.#add(first));
    void this.listed.then(() => this.#watch(), () => {}).finally(() => this.stop.abort());
  }

  /** The same array for as long as nothing changes. */
  read(target: KubernetesTarget): readonly T[] {
    this.#target = target;
    this.#readMs = this.#clock.nowMs();
    return this.#array ??= [...this.#objects.values()];
  }

  /** Returns the token of the next page. */
  #add({ objects, version, next }: Page): string {
    const read = sharing(this.#collection.read);
    for (const object of objects) this.#put(keyOf(object), read(object));
    this.#version = version;
    return next;
  }

  #put(key: string, value: T | undefined): void {
    if (isSame(this.#objects.get(key), value)) return;
    if (value === undefined) this.#objects.delete(key);
    else this.#objects.set(key, value);
    this.#array = undefined;
  }

  async #list(next: string): Promise<void> {
    const [path, { signal }] = [asQuery(this.#collection.path), this.stop];
    const options = { signal, isMetadataOnly: this.#collection.isMetadataOnly };
    while (next !== "") {
      const page = await readPage(this.#caller, this.#target, path, next, options);
      // Parsing a page and reducing it each take long.
      await this.#pause();
      next = this.#add(page);
    }
  }

  /** One failure is tolerated, because another control plane may take over. */
  async #watch(): Promise<void> {
    const [clock, { signal }] = [this.#clock, this.stop];
    const listedMs = clock.nowMs();
    const isWithin = (ms: number, sinceMs: number): boolean =>
      Math.abs(clock.nowMs() - sinceMs) < ms;
    for (let failures = 0; failures < 2 && this.#version !== "";) {
      const isWanted = this.#objects.size >= MIN_CACHED && isWithin(UNREAD_MS, this.#readMs);
      if (signal.aborted || !isWanted || !isWithin(MAX_AGE_MS, listedMs)) return;
      const startMs = clock.nowMs();
      const hasEnded = await this.#watchOnce();
      failures = hasEnded ? 0 : failures + 1;
      if (hasEnded && this.#version !== "" && isWithin(PAUSE_MS, startMs)) {
        await clock.sleep(PAUSE_MS, signal);
      }
    }
  }

  /** Whether the API server has ended the watch. */
  async #watchOnce(): Promise<boolean> {
    const end = new AbortController();
    const signal = AbortSignal.any([this.stop.signal, end.signal]);
    void this.#clock.sleep(SILENCE_MS, signal).then(() => end.abort());
    const { path, read, isMetadataOnly } = this.#collection;
    const events = watchOnce(this.#caller, this.#target, asQuery(path), this.#version, {
      signal,
      seconds: WATCH_SECONDS,
      isMetadataOnly,
    });
    try {
      for (;;) {
        const { done, value } = await events.next();
        if (done) {
          this.#version = value;
          return !signal.aborted;
        }
        this.#put(keyOf(value.object), value.kind === "removed" ? undefined : read(value.object));
        this.#version = asText(asTree(value.object.metadata).resourceVersion) || this.#version;
      }
    } catch {
      // The next list reports the error to a reader.
      return false;
    } finally {
      end.abort();
    }
  }
}

function keyOf({ metadata }: Tree): string {
  const { uid, namespace, name } = asTree(metadata);
  return asText(uid) || `${asText(namespace)}/${asText(name)}`;
}

/** The cached collections of all clusters. */
export class CollectionCache {
  readonly #ports: Ports;
  readonly #informers = new Map<Collection<unknown>, Map<string, Informer<unknown>>>();

  constructor(caller: Caller, clock: Clock, pause: Ports["pause"] = () => turns.wait()) {
    this.#ports = { caller, clock, pause };
  }

  /** The list of a cached collection goes on after its reader has given up, for the next one. */
  readonly listReduced = async <T>(
    target: KubernetesTarget,
    collection: Collection<T>,
    options: CallOptions = {},
  ): Promise<readonly T[]> => {
    const { caller, pause } = this.#ports;
    if (!collection.isCached) return await listPages(caller, target, collection, options);
    const informers = this.#informers.getOrInsert(collection, new Map()) as Map<
      string,
      Informer<T>
    >;
    // A new cluster can have the name of a deleted one.
    const key = `${target.cluster} ${target.authority.crt}`;
    let informer = informers.get(key);
    if (informer === undefined) {
      const { path, isMetadataOnly } = collection;
      const first = await readPage(caller, target, asQuery(path), "", {
        ...options,
        isMetadataOnly,
      });
      if (first.next === "" && !mayLag(first.objects)) return reducePage(collection, first.objects);
      informer = informers.getOrInsertComputed(
        key,
        () => startInformer(informers, key, new Informer(this.#ports, target, collection, first)),
      );
    }
    await untilAborted(informer.listed, target, options.signal);
    // Without I/O, the work of all readers on all their collections would block the thread as one.
    await pause();
    const objects = informer.read(target);
    if (mayLag(objects)) return objects;
    informer.stop.abort();
    return await listPages(caller, target, collection, options);
  };

  close(): void {
    for (const informers of this.#informers.values()) {
      for (const { stop } of informers.values()) stop.abort();
    }
  }
}

function startInformer<T>(
  informers: Map<string, Informer<T>>,
  key: string,
  informer: Informer<T>,
): Informer<T> {
  informer.stop.signal.addEventListener("abort", () => informers.delete(key), { once: true });
  return informer;
}

function untilAborted(
  promise: Promise<void>,
  { cluster }: KubernetesTarget,
  signal: AbortSignal | undefined,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void =>
      reject(new CodedError("cancelled", `The call to cluster "${cluster}" was cancelled`));
    if (signal?.aborted) return giveUp();
    signal?.addEventListener("abort", giveUp, { once: true });
    promise.then(resolve, reject).finally(() => signal?.removeEventListener("abort", giveUp));
  });
}
