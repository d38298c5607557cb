// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of one tracked task on one host: a journal entry while a run holds it. @module */

import { ConditionalTasks } from "./conditional_tasks.ts";
import { mergeChanges } from "./earlier_changes.ts";
import type { Effect, Execution } from "./execution.ts";
import { type Fingerprint, type Identity, recognizeAll } from "./fingerprint.ts";
import { type EarlierChange, type JournalEntry, marksHost } from "./journal_entry.ts";
import type { Entry } from "./outline.ts";
import type { Subjects } from "./subjects.ts";
import { isReadOnly, onlyWritesFiles } from "./task_effects.ts";
import type { TrackedTask } from "./tracked_tasks.ts";
import type { Iteration } from "./view.ts";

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
  identity: JournalEntry | undefined;
  readonly conditional: ConditionalTasks;
  /** The tasks that conditions have skipped, although an earlier run had begun them. */
  readonly skipped = new Set<Entry>();
  /** Set when a task has failed, or the run has stopped before it. */
  isInterrupted = false;
  /** Set when a dry run has reported the work as a change. */
  isReported = false;
  #inheritedItems: ReadonlySet<Identity> | undefined;
  #missedItems: Set<Fingerprint> | undefined;
  #loopTime = 0;
  #hasFailed = false;
  /** Set when a task that does more than write files has not succeeded. */
  #hasBrokenTask = false;

  /** `leaves` are those of the tracked task that the owner may get. */
  constructor(
    readonly tracked: TrackedTask,
    readonly owner: string,
    readonly leaves: ReadonlySet<Entry>,
    readonly subjects: Subjects,
  ) {
    this.conditional = new ConditionalTasks(leaves, (leaf) => subjects.of(leaf, owner));
  }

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

  /** Whether another run has repaired the host, and this run has not begun to change it again. */
  get isRepaired(): boolean {
    const wasRepaired = this.isInherited && this.inherited.every(({ isRepaired }) => isRepaired);
    return wasRepaired && !this.#hasFailed && !this.#hasActed();
  }

  get earlierChanges(): EarlierChange[] {
    return mergeChanges([
      ...this.passedChanges,
      ...this.inherited.flatMap(({ changed = [] }) => changed),
    ]);
  }

  /** Takes over the entry of an earlier run. `current` describes the task as it is now. */
  inherit(stored: JournalEntry, current: JournalEntry): void {
    const { entry, reads, leaves } = this.tracked;
    // Without a usable record of the changes, any source may have changed.
    const isKnown = stored.changed?.every(({ register }) => entry?.registers.has(register)) ??
      stored.task === current.task;
    const changed = isKnown
      ? stored.changed
      : reads.flatMap(({ task: { register = "" } }) =>
        entry?.task.onchanges.includes(register) ? { register } : []
      );
    this.inherited.push({ ...stored, ...changed && { changed } });
    this.conditional.inherit(stored, new Set(leaves.map((leaf) => this.subjects.writtenOf(leaf))));
  }

  /** Records the result of one of the work's tasks. */
  settle(execution: Execution, { hasRun, hasSucceeded, hasFailed }: Effect): void {
    this.#hasFailed ||= hasFailed;
    if (!hasRun) this.begun.delete(execution);
    else if (hasSucceeded) this.conditional.recordSuccess(execution);
    else this.#hasBrokenTask ||= !onlyWritesFiles(execution.entry);
  }

  /** A source that runs after a task, as in a later batch, makes the task due again. */
  isDone(leaf: Entry): boolean {
    const time = this.done.get(leaf);
    return time !== undefined && (marksHost(this.tracked) || this.#isAfterCauses(time));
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
  describeProgress(isDue: (leaf: Entry) => boolean): Partial<JournalEntry> {
    const conditional = this.conditional.listUnfinished(this.#executions(), isDue);
    const changed = mergeChanges([...this.earlierChanges, ...this.changes.values()]);
    const items = this.#missedItems && this.#isAfterCauses(this.#loopTime)
      ? [...this.#missedItems]
      : this.causes.size === 0 && this.#listInheritedItems();
    const hasBegun = this.begun.size > 0 || this.wasBegun;
    return {
      status: this.#hasFailed || this.hadFailed ? "failed" : hasBegun ? "begun" : "due",
      ...items && { items },
      ...changed.length > 0 && { changed },
      ...conditional.length > 0 && { conditional },
      ...marksHost(this.tracked) && this.#isIntact(isDue) && { isIntact: true },
      ...this.isRepaired && { isRepaired: true },
    };
  }

  *#executions(): Generator<Execution, undefined> {
    yield* this.begun;
    yield* this.causes.keys();
  }

  #hasActed(): boolean {
    return this.#executions().some(({ entry }) => !onlyWritesFiles(entry) && !isReadOnly(entry));
  }

  #isIntact(isDue: (leaf: Entry) => boolean): boolean {
    const wasIntact = this.inherited.every(({ isIntact }) => isIntact);
    if (!this.isInterrupted || this.#hasBrokenTask || !wasIntact) return false;
    return !this.#hasActed() || this.leaves.values().filter(isDue).every(onlyWritesFiles);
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
