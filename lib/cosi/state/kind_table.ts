// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The in-memory table of one resource type in one namespace: resources, indexes, event history and
 * watchers.
 *
 * @module
 */

import { StringTable } from "../../base/string_table.ts";
import { type DropListener, EventHistory, type HistoryLimits, type KindEvent } from "./history.ts";
import { LabelIndex } from "./label_index.ts";
import { compareCodePoints, type LabelQuery } from "./label_query.ts";
import type { RawResource } from "./raw_resource.ts";
import { sameRecord } from "./same_record.ts";
import { type Slot, SortedSlots } from "./sorted_slots.ts";

/** Is notified when events are published. */
export interface EventListener extends DropListener {
  /** @param position The history position of the new events. The listener's own may start later. */
  wake(position: number): void;
  /** Called when there will be no more events. */
  close(): void;
}

function resourcesOf(slots: Iterable<Slot>): RawResource[] {
  const resources: RawResource[] = [];
  for (const { resource } of slots) resources.push(resource);
  return resources;
}

function sortedResources(slots: Iterable<Slot>): RawResource[] {
  const resources = resourcesOf(slots);
  if (resources.length < 2) return resources;
  return resources.sort((a, b) => compareCodePoints(a.metadata.id, b.metadata.id));
}

/** The resources, their indexes, events and watchers of one kind. */
export class KindTable implements DropListener {
  readonly namespace: string;
  readonly type: string;
  /** Whether the resources live in memory only. */
  readonly ephemeral: boolean;
  readonly history: EventHistory;
  /** The number of in-flight writes. They keep an empty table from being removed. */
  writers = 0;
  readonly #slots = new StringTable<Slot>();
  readonly #sorted = new SortedSlots();
  readonly #labels = new LabelIndex();
  readonly #listeners = new Set<EventListener>();
  readonly #listenersById = new Map<string, Set<EventListener>>();
  readonly #onUnused: (table: KindTable) => void;

  constructor(options: {
    readonly namespace: string;
    readonly type: string;
    readonly ephemeral: boolean;
    readonly limits: HistoryLimits;
    /** The revision of the last change before this process. */
    readonly lastRevision: number;
    /** Called when a kind that was never written has no more watchers. */
    readonly onUnused: (table: KindTable) => void;
  }) {
    this.namespace = options.namespace;
    this.type = options.type;
    this.ephemeral = options.ephemeral;
    this.history = new EventHistory(options.limits, options.lastRevision);
    this.#onUnused = options.onUnused;
  }

  get size(): number {
    return this.#slots.size;
  }

  get(id: string): RawResource | undefined {
    return this.#slots.get(id)?.resource;
  }

  /** Stores a resource in place of the one with its ID. */
  put(resource: RawResource): void {
    const { id, labels } = resource.metadata;
    const slot = this.#slots.get(id);
    if (slot === undefined) {
      const fresh = { id, resource };
      this.#slots.set(id, fresh);
      this.#sorted.insert(fresh);
      this.#labels.add(fresh, labels);
      return;
    }
    const before = slot.resource.metadata.labels;
    slot.resource = resource;
    if (sameRecord(before, labels)) return;
    this.#labels.remove(slot, before, labels);
    this.#labels.add(slot, labels, before);
  }

  /** Removes a resource, if it exists. */
  remove(id: string): void {
    const slot = this.#slots.get(id);
    if (slot === undefined) return;
    this.#slots.delete(id);
    this.#sorted.remove(id);
    this.#labels.remove(slot, slot.resource.metadata.labels);
  }

  /** All resources, sorted by ID. */
  all(): RawResource[] {
    return this.#sorted.toArray();
  }

  /**
   * A superset of the resources that match the queries, sorted by ID. It is small if an index
   * applies.
   */
  candidates(queries: readonly LabelQuery[]): RawResource[] {
    const slots = this.#labels.candidates(queries);
    return slots === undefined ? this.all() : sortedResources(slots);
  }

  /** The resources that have a label with a value, sorted by ID. */
  labelled(key: string, value: string): RawResource[] {
    const holders = this.#labels.holdersOf(key, value);
    if (holders instanceof Set) return resourcesOf(holders);
    return holders === undefined ? [] : [holders.resource];
  }

  /** Adds a listener for all events, or for those of one ID. */
  listen(listener: EventListener, id: string | undefined): void {
    if (id === undefined) {
      this.#listeners.add(listener);
      return;
    }
    const ofId = this.#listenersById.get(id);
    if (ofId === undefined) this.#listenersById.set(id, new Set([listener]));
    else ofId.add(listener);
  }

  /** Removes a listener. */
  unlisten(listener: EventListener, id: string | undefined): void {
    if (id === undefined) this.#listeners.delete(listener);
    else {
      const ofId = this.#listenersById.get(id);
      ofId?.delete(listener);
      if (ofId?.size === 0) this.#listenersById.delete(id);
    }
    this.releaseIfUnused();
  }

  /**
   * Removes the table if it has no watchers and was never written, for example after a refused
   * request.
   */
  releaseIfUnused(): void {
    if (
      this.history.lastRevision === 0 && this.#listeners.size === 0 &&
      this.#listenersById.size === 0
    ) this.#onUnused(this);
  }

  /** How many watches there are. */
  get listenerCount(): number {
    let count = this.#listeners.size;
    for (const ofId of this.#listenersById.values()) count += ofId.size;
    return count;
  }

  /** Ends all watches. */
  closeListeners(): void {
    for (const listener of [...this.#listeners]) listener.close();
    for (const ofId of [...this.#listenersById.values()]) {
      for (const listener of [...ofId]) listener.close();
    }
  }

  onDropped(event: KindEvent, position: number): void {
    for (const listener of this.#listeners) listener.onDropped(event, position);
    if (this.#listenersById.size === 0) return;
    for (const listener of this.#listenersById.get(event.resource.metadata.id) ?? []) {
      listener.onDropped(event, position);
    }
  }

  /** Appends applied events to the history and wakes their listeners. */
  publish(events: readonly KindEvent[]): void {
    const start = this.history.head;
    for (const event of events) this.history.push(event, this);
    for (const listener of this.#listeners) listener.wake(start);
    if (this.#listenersById.size === 0) return;
    let position = start;
    for (const event of events) {
      const ofId = this.#listenersById.get(event.resource.metadata.id);
      if (ofId !== undefined) { for (const listener of ofId) listener.wake(position); }
      position++;
    }
  }
}
