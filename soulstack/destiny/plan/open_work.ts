// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of one tracked task on one host: a journal entry while a run holds it. @module */

import { mergeChanges } from "./earlier_changes.ts";
import { type Fingerprint, type Identity, recognizeAll } from "./fingerprint.ts";
import type { EarlierChange, JournalEntry } from "./journal_entry.ts";
import type { Entry } from "./outline.ts";
import type { TrackedTask } from "./tracked_tasks.ts";
import type { Iteration } from "./view.ts";

/** One execution of a task on a host. */
export interface Execution {
  readonly entry: Entry;
  readonly turn?: Iteration;
}

/** Times are positions in the sequence of a run's events. An earlier run has the time 0. */
export class OpenWork {
  /** The entries that earlier runs left. */
  readonly inherited: JournalEntry[] = [];
  /** The sources that have opened the work, or may have, with the times at which they were sent. */
  readonly causes = new Map<Execution, number>();
  /** The tasks of the work that have run, or may have. */
  readonly begun = new Set<Execution>();
  /** The time at which each task has succeeded. */
  readonly done = new Map<Entry, number>();
  /** The changes of this run in the registers that the work reads. */
  readonly changes = new Map<Execution, EarlierChange>();
  /** The earlier changes that the open work which may trigger this work has stored for it. */
  readonly passedChanges: EarlierChange[] = [];
  /** Caches the fields of the journal entry that say what it acts on. */
  subject: JournalEntry | undefined;
  hasFailed = false;
  /** Set when conditions skip work that an earlier run has begun. */
  isSkipped = false;
  /** Set when a dry run has reported the work as a change. */
  isReported = false;
  #inheritedItems: ReadonlySet<Identity> | undefined;
  #missedItems: Set<Fingerprint> | undefined;
  #loopTime = 0;

  /** `leaves` are those of the tracked task that the owner may get. */
  constructor(
    readonly tracked: TrackedTask,
    readonly owner: string,
    readonly leaves: ReadonlySet<Entry>,
  ) {}

  get isInherited(): boolean {
    return this.inherited.length > 0;
  }

  get isActive(): boolean {
    return this.isInherited || this.causes.size > 0;
  }

  get wasBegun(): boolean {
    return this.inherited.some(({ status }) => status !== "due");
  }

  get hadFailed(): boolean {
    return this.inherited.some(({ status }) => status === "failed");
  }

  get earlierChanges(): EarlierChange[] {
    return mergeChanges([
      ...this.passedChanges,
      ...this.inherited.flatMap(({ changed = [] }) => changed),
    ]);
  }

  /** A source that runs after a task, as in a later batch, makes the task due again. */
  isDone(leaf: Entry): boolean {
    const time = this.done.get(leaf);
    return time !== undefined && (this.tracked.kind === "serial" || this.#isAfterCauses(time));
  }

  /** Whether an earlier run left this item unfinished. */
  inheritsItem({ item }: Iteration): boolean {
    return item === undefined || (this.#inheritedItems?.has(item()) ?? true);
  }

  /** Starts the loop of a triggered task. Returns the unfinished items that it no longer has. */
  beginLoop(turns: readonly Iteration[], time: number): Fingerprint[] {
    [this.#missedItems, this.#loopTime] = [undefined, time];
    const items = this.#listInheritedItems();
    if (items === undefined) return [];
    const { found, missing } = recognizeAll(items, turns.flatMap(({ item }) => item?.() ?? []));
    this.#inheritedItems = found;
    return missing;
  }

  /** Records the items at which the loop has failed or stopped. */
  endLoop(missed: readonly Iteration[]): void {
    const due = missed.filter((turn) => this.causes.size > 0 || this.inheritsItem(turn));
    const items = due.flatMap(({ item }) => item?.().fingerprint ?? []);
    this.#missedItems = items.length > 0 ? new Set(items) : undefined;
  }

  /** Returns the fields of the journal entry that say how far the work has come. */
  describeProgress(): Pick<JournalEntry, "status" | "items" | "changed"> {
    const changed = mergeChanges([...this.earlierChanges, ...this.changes.values()]);
    const items = this.#missedItems && this.#isAfterCauses(this.#loopTime)
      ? [...this.#missedItems]
      : this.causes.size === 0 && this.#listInheritedItems();
    const hasBegun = this.begun.size > 0 || this.wasBegun;
    return {
      status: this.hasFailed || this.hadFailed ? "failed" : hasBegun ? "begun" : "due",
      ...items && { items },
      ...changed.length > 0 && { changed },
    };
  }

  #isAfterCauses(time: number): boolean {
    return this.causes.values().every((each) => each < time);
  }

  #listInheritedItems(): Fingerprint[] | undefined {
    return this.isInherited && this.inherited.every(({ items }) => items)
      ? [...new Set(this.inherited.flatMap(({ items = [] }) => items))]
      : undefined;
  }
}
