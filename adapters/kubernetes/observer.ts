// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An informer cache for one kind of object in many clusters, with one watch per cluster.
 *
 * While a watch is broken the cache returns nothing, so no decision is based on stale objects.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { backoffMs } from "../../lib/base/retry.ts";
import type { KubernetesApi } from "./api.ts";
import { asText, asTree, type Tree } from "./objects.ts";
import type { WatchedCollection } from "./observed.ts";
import type { KubernetesTarget } from "./target.ts";
import type { ObjectEvent } from "./watch.ts";

/** The dependencies of an {@linkcode Observer}. */
export interface ObserverOptions {
  readonly api: Pick<KubernetesApi, "watch">;
  readonly clock: Clock;
  /** Called before each attempt, to get the current endpoints and credentials. */
  readonly findTarget: (cluster: string) => Promise<KubernetesTarget | undefined>;
}

interface Watch<T> {
  readonly stop: AbortController;
  seen: Map<string, T> | undefined;
  problem: string;
  /** A token for each marked object, or `ANY`, until its next event. */
  marks?: Map<string, { onEvent?: () => void }> | undefined;
}

const ANY = "";

/** Watches one kind of object in many clusters. */
export class Observer<T> {
  readonly #subject: WatchedCollection<T>;
  readonly #options: ObserverOptions;
  readonly #onChange: (cluster: string) => void;
  readonly #watches = new Map<string, Watch<T>>();

  constructor(
    subject: WatchedCollection<T>,
    options: ObserverOptions,
    onChange: (cluster: string) => void,
  ) {
    this.#subject = subject;
    this.#options = options;
    this.#onChange = onChange;
  }

  /** Starts the watch of a cluster, unless it is already running. */
  start(cluster: string): void {
    if (this.#watches.has(cluster)) return;
    const watch = { stop: new AbortController(), seen: undefined, problem: "" };
    this.#watches.set(cluster, watch);
    void this.#run(cluster, watch);
  }

  /** Stops the watch of a cluster, and returns whether one was running. */
  stop(cluster: string): boolean {
    this.#watches.get(cluster)?.stop.abort();
    return this.#watches.delete(cluster);
  }

  /** The cached objects, sorted by namespace and name; `undefined` while no watch runs. */
  list(cluster: string): T[] | undefined {
    const seen = this.#watches.get(cluster)?.seen;
    return seen && [...seen].sort(([a], [b]) => a < b ? -1 : 1).map(([, value]) => value);
  }

  /** A cached object that belongs to no namespace. */
  find(cluster: string, name: string): T | undefined {
    return this.#watches.get(cluster)?.seen?.get(keyOf({ metadata: { name } }));
  }

  /**
   * Returns a test of whether the watch has run ever since without an event: for this object, which
   * belongs to no namespace, or else for any. That event calls the last `onEvent` that was given.
   */
  mark(cluster: string, name?: string, onEvent?: () => void): () => boolean {
    const watch = this.#watches.get(cluster);
    if (watch?.seen === undefined) return () => false;
    const key = name === undefined ? ANY : keyOf({ metadata: { name } });
    const token = watch.marks?.get(key) ?? {};
    if (onEvent !== undefined) token.onEvent = onEvent;
    (watch.marks ??= new Map()).set(key, token);
    return () => !watch.stop.signal.aborted && watch.marks?.get(key) === token;
  }

  /** The error of the last attempt. Empty while the watch works. */
  problemOf(cluster: string): string {
    return this.#watches.get(cluster)?.problem ?? "";
  }

  close(): void {
    for (const cluster of this.#watches.keys()) this.stop(cluster);
  }

  async #run(cluster: string, watch: Watch<T>): Promise<void> {
    const { api, clock, findTarget } = this.#options;
    const { signal } = watch.stop;
    const { path, isFromCache } = this.#subject;
    const backoff = { initialMs: 250, maximumMs: 15_000, random: Math.random };
    for (let attempt = 1; !signal.aborted; attempt++) {
      const beganMs = clock.nowMs();
      try {
        const target = await findTarget(cluster);
        for await (
          const update of target ? api.watch(target, path, { signal, isFromCache }) : []
        ) {
          watch.problem = "";
          if (this.#take(watch, update) && !signal.aborted) this.#onChange(cluster);
        }
      } catch (error) {
        watch.problem = `the Kubernetes API cannot be watched: ${formatError(error)}`;
      }
      watch.seen = watch.marks = undefined;
      if (clock.nowMs() - beganMs > backoff.maximumMs) attempt = 1;
      await clock.sleep(backoffMs(attempt, backoff), signal);
    }
  }

  /** Applies an event to the cache, and returns whether the cache changed. */
  #take(watch: Watch<T>, update: ObjectEvent): boolean {
    if (update.kind === "all") {
      watch.seen = new Map();
      watch.marks = undefined;
      for (const object of update.objects) this.#take(watch, { kind: "changed", object });
      return true;
    }
    const key = keyOf(update.object);
    for (const marked of [key, ANY]) {
      watch.marks?.get(marked)?.onEvent?.();
      watch.marks?.delete(marked);
    }
    const value = update.kind === "changed" ? this.#subject.read(update.object) : undefined;
    if (isDeepStrictEqual(watch.seen?.get(key), value)) return false;
    if (value === undefined) watch.seen?.delete(key);
    else watch.seen?.set(key, value);
    return true;
  }
}

function keyOf({ metadata }: Tree): string {
  const { namespace, name } = asTree(metadata);
  return `${asText(namespace)}/${asText(name)}`;
}
