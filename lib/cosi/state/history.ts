// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A ring buffer of the recent events of one resource type, shared by all its watches.
 *
 * Each watch is a position in the buffer. Only events that are dropped before a watch reads them go
 * to that watch's backlog (`backlog.ts`).
 *
 * @module
 */

import { encodeBookmark } from "./bookmark.ts";
import type { RawResource } from "./raw_resource.ts";
import type { EventType, StateEvent } from "./state.ts";

/** A watch event with its revision. */
export class KindEvent implements StateEvent {
  readonly type: EventType;
  readonly resource: RawResource;
  readonly old: RawResource | undefined;
  /** The position of the change in the history of the whole state. */
  readonly revision: number;
  readonly #cookie: bigint;
  #bookmark: Uint8Array | undefined;

  constructor(
    type: EventType,
    resource: RawResource,
    old: RawResource | undefined,
    revision: number,
    cookie: bigint,
  ) {
    this.type = type;
    this.resource = resource;
    this.old = old;
    this.revision = revision;
    this.#cookie = cookie;
  }

  get bookmark(): Uint8Array {
    return this.#bookmark ??= encodeBookmark(this.#cookie, this.revision);
  }

  /** Merges this update with the previous change of the same resource into one event. */
  including({ type, old }: KindEvent): KindEvent {
    return new KindEvent(type, this.resource, old, this.revision, this.#cookie);
  }

  /** The event that a filtered watch receives when the resource enters or leaves its filter. */
  as(type: "created" | "destroyed"): KindEvent {
    return new KindEvent(type, this.resource, undefined, this.revision, this.#cookie);
  }
}

/** Bounds of a history. */
export interface HistoryLimits {
  /** The most events that are kept. */
  readonly events: number;
  /** The most bytes that the resources of the events may take. */
  readonly bytes: number;
}

/** Is notified of each event that the history drops. */
export interface DropListener {
  onDropped(event: KindEvent, position: number): void;
}

/** This many events are kept regardless of size or age, so that tails and bookmarks work. */
const EVENTS_KEPT_ALWAYS = 128;

/**
 * The memory that only this event retains. The new version is counted by the next event, as `old`.
 */
function eventBytes({ old, resource }: KindEvent): number {
  return (old ?? resource).messageSize;
}

/** A bounded, ordered sequence of events; positions count from 0 over the life of the process. */
export class EventHistory {
  readonly #limits: HistoryLimits;
  #ring: (KindEvent | undefined)[] = [];
  #bytes = 0;
  /** Position of the oldest event kept. */
  #first = 0;
  /** Position after the newest event. */
  #head = 0;
  #agedHead = 0;
  /** The revision of the newest event that was dropped or that predates this process. */
  #floorRevision: number;
  #lastRevision: number;

  constructor(limits: HistoryLimits, lastRevision: number) {
    this.#limits = limits;
    this.#floorRevision = lastRevision;
    this.#lastRevision = lastRevision;
  }

  /** The position after the newest event. */
  get head(): number {
    return this.#head;
  }

  /** The position of the oldest event that is kept. */
  get first(): number {
    return this.#first;
  }

  /** The revision of the kind's newest event, even if that event predates this process. */
  get lastRevision(): number {
    return this.#lastRevision;
  }

  /** The event at a position from `first` up to, not including, `head`. */
  at(position: number): KindEvent | undefined {
    return this.#ring[position % this.#ring.length];
  }

  /** Adds the newest event and drops the oldest ones over the limits. */
  push(event: KindEvent, listener: DropListener): void {
    const size = this.#ring.length;
    if (this.#head - this.#first === size) this.#grow(Math.max(16, size * 2));
    this.#ring[this.#head % this.#ring.length] = event;
    this.#head++;
    this.#bytes += eventBytes(event);
    this.#lastRevision = event.revision;
    while (
      this.#head - this.#first > this.#limits.events ||
      (this.#bytes > this.#limits.bytes && this.#head - this.#first > EVENTS_KEPT_ALWAYS)
    ) this.#dropOldest(listener);
  }

  /** Drops the events up to a revision, unless they were added since the previous call. */
  age(listener: DropListener, revision: number): void {
    const end = Math.min(this.#agedHead, this.#head - EVENTS_KEPT_ALWAYS);
    while (this.#first < end && (this.at(this.#first)?.revision ?? 0) <= revision) {
      this.#dropOldest(listener);
    }
    this.#agedHead = this.#head;
  }

  #dropOldest(listener: DropListener): void {
    const index = this.#first % this.#ring.length;
    const oldest = this.#ring[index];
    this.#ring[index] = undefined;
    this.#first++;
    if (oldest === undefined) return;
    this.#bytes -= eventBytes(oldest);
    this.#floorRevision = oldest.revision;
    listener.onDropped(oldest, this.#first - 1);
  }

  #grow(size: number): void {
    const ring = new Array<KindEvent | undefined>(size).fill(undefined);
    for (let position = this.#first; position < this.#head; position++) {
      ring[position % size] = this.at(position);
    }
    this.#ring = ring;
  }

  /** The position of the first event after a revision, or `undefined` when events are missing. */
  positionAfter(revision: number): number | undefined {
    if (revision < this.#floorRevision) return undefined;
    let low = this.#first;
    let high = this.#head;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if ((this.at(middle)?.revision ?? 0) <= revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
