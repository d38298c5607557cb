// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores events in the pages of the history. The pages are in the state, so a standby server and a
 * backup have them. The state is in memory, so they stay compressed, and have no index.
 *
 * Each cluster has a current page, with its newest events and its open conditions. One write stores
 * both, so that a crash neither repeats the start of a condition nor invents its end. Full pages are
 * written first, and count only once the current page has a higher index.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { earliestMs, latestMs, type TimeSource } from "../../../lib/base/clock.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import {
  type EventPage,
  EventPageSchema,
  type HistoryEvent,
  type OpenCondition,
} from "../../../proto/gen/batuta/history_pb.ts";
import { ChangePage, LABEL_EVENTS } from "../../../resources/system/server.ts";
import {
  decodeConditions,
  decodeEvents,
  encodeContent,
  type EventHead,
  type Stored,
} from "./event_encoding.ts";
import { findSurplus, type PageLimits } from "./retention.ts";

/** Events of a cluster. The oldest are removed first. @limit Server */
const MAX_EVENTS = 50_000;
/** Compressed size of all events. The clusters with the most lose theirs first. @limit Server */
const MAX_EVENT_BYTES = 16 << 20;
const LIMITS: PageLimits = { count: MAX_EVENTS, bytes: Infinity, totalBytes: MAX_EVENT_BYTES };

/** With these limits, a page stays below the 1.5 MiB that etcd accepts. */
const PAGE_EVENTS = 256;
const MAX_OPEN = 10_000;
/** The events of all clusters that wait for a store that fails. Further ones are dropped. */
const MAX_UNSAVED = 50_000;

const EVENT_PAGE = { [LABEL_EVENTS]: "" };

/** Events that a query reads together. */
export interface EventBatch extends Pick<EventPage, "cluster" | "oldestMs" | "newestMs" | "kinds"> {
  read(isWanted: (head: EventHead) => boolean): readonly Stored[];
}

function currentId(cluster: string): string {
  return `events/${cluster}/current`;
}

function summarize(cluster: string, events: readonly Stored[]) {
  return {
    cluster,
    count: events.length,
    oldestMs: events.reduce((ms, { event }) => Math.min(ms, event.timeMs), Infinity),
    newestMs: events.reduce((ms, { event }) => Math.max(ms, event.timeMs), 0),
    kinds: [...new Set(events.map(({ event }) => event.kind))],
  };
}

/** The events and open conditions of all clusters. Those outside clusters have the cluster "". */
export class EventPages {
  /** Called with each new event. */
  onAdd: (event: HistoryEvent) => void = () => {};
  readonly #state: StateCore;
  readonly #clock: TimeSource;
  readonly #retentionMs: number;
  readonly #limits: PageLimits;
  readonly #unsaved = new Map<string, Stored[]>();
  readonly #open = new Map<string, Map<string, OpenCondition>>();
  #unsavedCount = 0;
  #lastNumber = 0;
  #prunesAtMs = 0;

  constructor(state: StateCore, clock: TimeSource, retentionMs: number, limits = LIMITS) {
    this.#state = state;
    this.#clock = clock;
    this.#retentionMs = retentionMs;
    this.#limits = limits;
    for (const { id, page } of this.#pages()) {
      if (id !== currentId(page.cluster)) continue;
      for (const condition of decodeConditions(page)) this.open(page.cluster, condition);
    }
  }

  /** Older events are not shown, even while their page remains. */
  get oldestMs(): number {
    return earliestMs(this.#clock) - this.#retentionMs;
  }

  /** Assigns an ID to an event, and queues it for saving. */
  add(stored: Stored): void {
    if (this.#unsavedCount >= MAX_UNSAVED) return;
    const { event } = stored;
    this.#lastNumber = Math.max(this.#lastNumber + 1, Math.floor(latestMs(this.#clock)) * 1000);
    event.id = `e${this.#lastNumber}`;
    const queue = this.#unsaved.get(event.cluster) ?? [];
    this.#unsaved.set(event.cluster, queue);
    queue.push(stored);
    this.#unsavedCount++;
    this.onAdd(event);
  }

  /** Adds or replaces a condition, unless there are too many. The cluster's next event stores it. */
  open(cluster: string, condition: OpenCondition): boolean {
    const open = this.#open.get(cluster) ?? new Map<string, OpenCondition>();
    if (open.size >= MAX_OPEN && !open.has(condition.key)) return false;
    this.#open.set(cluster, open.set(condition.key, condition));
    return true;
  }

  /** Removes a condition. The cluster's next event stores that. */
  close(cluster: string, key: string): void {
    const open = this.#open.get(cluster);
    if (open?.delete(key) && open.size === 0) this.#open.delete(cluster);
  }

  /** The open conditions, by cluster and key. */
  get conditions(): ReadonlyMap<string, ReadonlyMap<string, OpenCondition>> {
    return this.#open;
  }

  /** All events at this moment, in no order. One that is being saved can be in two batches. */
  batches(): EventBatch[] {
    const stored = this.#pages().filter(({ id, page }) => this.#counts(id, page))
      .map(({ page }): EventBatch => ({ ...page, read: (test) => decodeEvents(page, test) }));
    const unsaved = [...this.#unsaved].map(([cluster, [...events]]): EventBatch => ({
      ...summarize(cluster, events),
      read: (test) => events.filter(({ event }) => test(event)),
    }));
    return [...stored, ...unsaved];
  }

  /** Stores new events, and removes the pages that have expired or exceed a limit. Not reentrant. */
  async save(): Promise<void> {
    const results = await Promise.allSettled(
      [...this.#unsaved].map(([cluster, queue]) => this.#append(cluster, queue)),
    );
    for (const result of results) if (result.status === "rejected") throw result.reason;
    if (earliestMs(this.#clock) >= this.#prunesAtMs) await this.#prune();
  }

  #pages(): { readonly id: string; readonly page: EventPage }[] {
    return listResources(this.#state, ChangePage, EVENT_PAGE)
      .flatMap(({ metadata: { id }, spec: { events } }) => events ? { id, page: events } : []);
  }

  #current(cluster: string): EventPage | undefined {
    return peekResource(this.#state, ChangePage, currentId(cluster))?.spec.events;
  }

  /** A crash can leave a full page whose events the current page still has, or never had. */
  #counts(id: string, { cluster, index }: EventPage): boolean {
    return id === currentId(cluster) || index < (this.#current(cluster)?.index ?? 0);
  }

  async #append(cluster: string, queue: Stored[]): Promise<void> {
    const [current, { length }, { oldestMs }] = [this.#current(cluster), queue, this];
    const open = [...this.#open.get(cluster)?.values() ?? []];
    const events = [...decodeEvents(current), ...queue]
      .filter(({ event }) => event.timeMs > oldestMs);
    let index = current?.index ?? 0;
    for (; events.length > PAGE_EVENTS; index++) {
      await this.#put(`events/${cluster}/${index}`, cluster, index, events.splice(0, PAGE_EVENTS));
    }
    await this.#put(currentId(cluster), cluster, index, events, open);
    if (index !== current?.index || current.count === 0) this.#prunesAtMs = 0;
    queue.splice(0, length);
    this.#unsavedCount -= length;
    if (queue.length === 0) this.#unsaved.delete(cluster);
  }

  #put(id: string, cluster: string, index: number, events: Stored[], open: OpenCondition[] = []) {
    const content = encodeContent(events, open);
    const page = create(EventPageSchema, { ...summarize(cluster, events), index, content });
    return putResource(this.#state, ChangePage, { id, labels: EVENT_PAGE, spec: { events: page } });
  }

  async #prune(): Promise<void> {
    const pages = this.#pages().sort((a, b) => b.page.index - a.page.index);
    const sizes = pages.map(({ id, page }) => ({
      id,
      quota: page.cluster,
      count: page.count,
      bytes: page.content.length,
      endMs: this.#counts(id, page) ? page.newestMs + this.#retentionMs : -Infinity,
    }));
    const { ids, nextMs } = findSurplus(sizes, this.#limits, earliestMs(this.#clock));
    const surplus = new Set(ids);
    const inUse = new Set(pages.flatMap(({ id, page }) => surplus.has(id) ? [] : page.cluster));
    for (const { id, page: { cluster, index, count }, page } of pages) {
      if (!surplus.has(id)) continue;
      const isNeeded = id === currentId(cluster) && (this.#open.has(cluster) || inUse.has(cluster));
      if (!isNeeded) await removeResource(this.#state, ChangePage, id);
      else if (count > 0) await this.#put(id, cluster, index, [], decodeConditions(page));
    }
    this.#prunesAtMs = nextMs;
  }
}
