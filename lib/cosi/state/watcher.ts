// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One open watch. It tracks a position in the event history of a resource type and returns the
 * matching events.
 *
 * @module
 */

import { Backlog, type BacklogBudget } from "./backlog.ts";
import type { KindEvent } from "./history.ts";
import type { EventListener, KindTable } from "./kind_table.ts";
import { RawResource } from "./raw_resource.ts";
import type { Matcher } from "./selection.ts";
import type { StateEvent } from "./state.ts";

export interface WatcherOptions {
  readonly table: KindTable;
  readonly budget: BacklogBudget;
  /** The only ID to watch. */
  readonly id: string | undefined;
  /** Which resources to watch; all when absent. */
  readonly matcher: Matcher | undefined;
  /** The events to return before those of the history. */
  readonly initial: readonly StateEvent[];
  /** The history position of the first event to return. */
  readonly position: number;
  /** Ends the watch, as {@linkcode Watcher.close} does. */
  readonly signal?: AbortSignal | undefined;
}

type Result = IteratorResult<readonly StateEvent[], undefined>;

const DONE: Result = { done: true, value: undefined };

/** A watch; leaving the iteration ends it, and so does its signal. */
export class Watcher implements EventListener, AsyncIterableIterator<readonly StateEvent[]> {
  readonly #table: KindTable;
  readonly #id: string | undefined;
  readonly #matcher: Matcher | undefined;
  readonly #signal: AbortSignal | undefined;
  #initial: readonly StateEvent[];
  #position: number;
  /** All events so far have been taken, so the next event sets the position. */
  #parked = false;
  #closed = false;
  readonly #budget: BacklogBudget;
  #backlog: Backlog | undefined;
  #isOverrun = false;
  #waiting: ((result: Result) => void) | undefined;
  readonly #onAbort: (() => void) | undefined;
  /**
   * Called when events may be available or the watch has ended. Set it only if the watch is not
   * iterated.
   */
  onReady: (() => void) | undefined;

  constructor(options: WatcherOptions) {
    this.#table = options.table;
    this.#budget = options.budget;
    this.#id = options.id;
    this.#matcher = options.matcher;
    this.#initial = options.initial;
    this.#position = options.position;
    if (options.signal?.aborted) {
      this.#closed = true;
      this.#table.releaseIfUnused();
      return;
    }
    if (options.signal !== undefined) {
      this.#signal = options.signal;
      this.#onAbort = () => this.close();
      this.#signal.addEventListener("abort", this.#onAbort, { once: true });
    }
    this.#table.listen(this, this.#id);
  }

  /** Ends the watch. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#initial = [];
    this.#takeBacklog();
    if (this.#onAbort !== undefined) this.#signal?.removeEventListener("abort", this.#onAbort);
    this.#table.unlisten(this, this.#id);
    this.#waiting?.(DONE);
    this.#waiting = undefined;
    this.onReady?.();
  }

  /** Whether the watch has ended. */
  get closed(): boolean {
    return this.#closed;
  }

  /** Whether events were lost because they were not taken in time. */
  get overrun(): boolean {
    return this.#isOverrun;
  }

  onDropped(event: KindEvent, position: number): void {
    if (position < this.#position || this.#isOverrun) return;
    const seen = this.#seen(event);
    if (seen === undefined || (this.#backlog ??= new Backlog(this.#budget)).add(seen)) return;
    this.#isOverrun = true;
    this.#takeBacklog();
  }

  #takeBacklog(): StateEvent[] {
    const events = this.#backlog?.release() ?? [];
    this.#backlog = undefined;
    return events;
  }

  /** Is called by the table when there are events. */
  wake(position: number): void {
    if (this.#parked) {
      this.#parked = false;
      this.#position = position;
    }
    if (this.onReady !== undefined) return this.onReady();
    if (this.#waiting === undefined) return;
    const events = this.take();
    if (events === undefined) return;
    this.#waiting({ done: false, value: events });
    this.#waiting = undefined;
  }

  /** The events that are pending, `undefined` for none. */
  take(): readonly StateEvent[] | undefined {
    if (this.#initial.length > 0) {
      const initial = this.#initial;
      this.#initial = [];
      return initial;
    }
    if (this.#parked || this.#closed) return undefined;
    const { history, namespace, type } = this.#table;
    if (this.overrun) {
      this.close();
      return [{
        type: "errored",
        resource: RawResource.tombstone(namespace, type, this.#id ?? ""),
        error: "Watch overrun: the reader was too slow, and events are lost; watch again",
      }];
    }
    const events = this.#takeBacklog();
    const first = Math.max(this.#position, history.first);
    for (let position = first; position < history.head; position++) {
      const event = history.at(position);
      const seen = event && this.#seen(event);
      if (seen !== undefined) events.push(seen);
    }
    this.#position = history.head;
    this.#parked = true;
    return events.length === 0 ? undefined : events;
  }

  /**
   * Applies the watch's ID and filter to an event. Returns `undefined` if the event is excluded.
   */
  #seen(event: KindEvent): KindEvent | undefined {
    if (this.#id !== undefined && event.resource.metadata.id !== this.#id) return undefined;
    const matcher = this.#matcher;
    if (matcher === undefined) return event;
    const matches = matcher(event.resource);
    if (event.old === undefined) return matches ? event : undefined;
    const matched = matcher(event.old);
    if (matches) return matched ? event : event.as("created");
    return matched ? event.as("destroyed") : undefined;
  }

  next(): Promise<Result> {
    const events = this.take();
    if (events !== undefined) return Promise.resolve({ done: false, value: events });
    if (this.#closed) return Promise.resolve(DONE);
    return new Promise((resolve) => this.#waiting = resolve);
  }

  return(): Promise<Result> {
    this.close();
    return Promise.resolve(DONE);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}
