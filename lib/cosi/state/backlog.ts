// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Buffers the events that a slow watch has missed, merged to the latest change of each resource.
 *
 * Applying the merged events gives the same result as applying all events; `old` is the last
 * version that the reader saw. Events stay in revision order. The history refuses the bookmarks of
 * all dropped events except the last, so a watch never resumes with a gap.
 *
 * @module
 */

import type { KindEvent } from "./history.ts";

/** The remaining memory, in bytes, that the backlogs of all watches of a state share. */
export interface BacklogBudget {
  freeBytes: number;
}

/** The memory overhead of an entry besides its resources: event, metadata and map entry. */
const ENTRY_BYTES = 600;

function bytesOf({ resource, old }: KindEvent): number {
  return ENTRY_BYTES + resource.messageSize + (old?.messageSize ?? 0);
}

/** The missed events of one watch. */
export class Backlog {
  readonly #budget: BacklogBudget;
  /** By ID. A resource that was destroyed and created again is in both. */
  readonly #destroyed = new Map<string, KindEvent>();
  readonly #present = new Map<string, KindEvent>();

  constructor(budget: BacklogBudget) {
    this.#budget = budget;
  }

  /** Adds an event. Returns false if the budget is exceeded and the backlog must be discarded. */
  add(event: KindEvent): boolean {
    const { id } = event.resource.metadata;
    const before = this.#present.get(id);
    if (before !== undefined) {
      this.#present.delete(id);
      this.#budget.freeBytes += bytesOf(before);
    }
    const isGone = event.type === "destroyed";
    // The reader never saw this resource.
    if (isGone && before?.type === "created") return true;
    const kept = isGone || before === undefined ? event : event.including(before);
    (isGone ? this.#destroyed : this.#present).set(id, kept);
    this.#budget.freeBytes -= bytesOf(kept);
    return this.#budget.freeBytes >= 0;
  }

  /** Returns the events and releases their bytes to the budget. Call it only once. */
  release(): KindEvent[] {
    const events = [...this.#destroyed.values(), ...this.#present.values()];
    for (const event of events) this.#budget.freeBytes += bytesOf(event);
    return events.sort((a, b) => a.revision - b.revision);
  }
}
