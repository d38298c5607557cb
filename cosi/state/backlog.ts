// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What a slow watch has missed, as the newest change of each resource.
 *
 * A reader who applies these events has what one who got all of them has: `old` is the version that
 * it saw last. They keep the order of their revisions, and the history refuses the bookmarks of all
 * but the last one it dropped, so that no watch is ever resumed with a gap.
 *
 * @module
 */

import type { KindEvent } from "./history.ts";

/** Bytes that the backlogs of all watches of a state may still take. */
export interface BacklogBudget {
  freeBytes: number;
}

/** What an entry takes beside the bytes of its resources: event, metadata, place in the map. */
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

  /** Adds the next event; false when that was beyond the budget, and the backlog has to go. */
  add(event: KindEvent): boolean {
    const { id } = event.resource.metadata;
    const before = this.#present.get(id);
    if (before !== undefined) {
      this.#present.delete(id);
      this.#budget.freeBytes += bytesOf(before);
    }
    const isGone = event.type === "destroyed";
    // The reader has never heard of it.
    if (isGone && before?.type === "created") return true;
    const kept = isGone || before === undefined ? event : event.including(before);
    (isGone ? this.#destroyed : this.#present).set(id, kept);
    this.#budget.freeBytes -= bytesOf(kept);
    return this.#budget.freeBytes >= 0;
  }

  /** Gives the events, and their bytes back to the budget; once. */
  release(): KindEvent[] {
    const events = [...this.#destroyed.values(), ...this.#present.values()];
    for (const event of events) this.#budget.freeBytes += bytesOf(event);
    return events.sort((a, b) => a.revision - b.revision);
  }
}
