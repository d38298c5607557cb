// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Judges whether a run repairs a host that other tasks have left unfinished, as a rollback does
 * after a failed update.
 *
 * @module
 */

import { isUnfinished, type JournalEntry } from "./journal_entry.ts";
import type { Effect, Execution, TaskEnd } from "./execution.ts";
import { type Entry, isShared } from "./outline.ts";
import type { Subjects } from "./subjects.ts";
import { controlsService, isHealthCheck } from "./task_effects.ts";
import type { View } from "./view.ts";

export class HostRepair {
  /** Whether a rolling update of this run includes the host. */
  readonly isRolled: boolean;
  /** Whether this run has any task for the host. */
  readonly isPossible: boolean;
  #entries: readonly JournalEntry[];
  readonly #sid: string;
  readonly #subjects: Subjects;
  readonly #isRollingRun: boolean;
  /** The tasks that must still succeed. */
  readonly #remaining: Set<Entry>;
  /** The hashes of the subjects that tasks have run for, and of those that conditions skipped. */
  readonly #ran = new Set<string>();
  readonly #skipped = new Set<string>();
  #hasWorked = false;

  /** `rolling` has the tasks that run on some hosts at a time. */
  constructor(
    view: View,
    subjects: Subjects,
    rolling: ReadonlySet<Entry>,
    sid: string,
    entries: readonly JournalEntry[],
  ) {
    const { leaves, deselected, sids } = view.plan;
    const isUsual = (leaf: Entry) => !deselected.has(leaf) && !isShared(leaf) && !leaf.onfail[0];
    const own = sids.includes(sid) ? leaves.filter((e) => isUsual(e) && view.mayBeFor(e, sid)) : [];
    const rolled = own.filter((leaf) => rolling.has(leaf));
    const start = leaves.findIndex((leaf) => rolling.has(leaf));
    const earlier = own.filter((leaf) => leaves.indexOf(leaf) < start);
    this.#remaining = new Set([rolled, earlier, own].find((tasks) => tasks.length > 0));
    [this.isRolled, this.isPossible] = [rolled.length > 0, own.length > 0];
    [this.#sid, this.#subjects, this.#entries] = [sid, subjects, entries];
    this.#isRollingRun = rolling.size > 0;
  }

  /** The entries of the host that are still open. */
  get entries(): readonly JournalEntry[] {
    return this.#entries;
  }

  /** Whether the host has had its turn, and is still unfinished. */
  get hasFallenShort(): boolean {
    const isOver = this.isRolled && this.#remaining.size === 0;
    return isOver && this.#entries.some(isUnfinished) || this.listSkipped().length > 0;
  }

  /** Returns the entries with begun work that the conditions of this run have skipped. */
  listSkipped(): JournalEntry[] {
    const skipped = this.#skipped.difference(this.#ran);
    return this.#entries.filter(isUnfinished)
      .filter(({ conditional = [] }) => conditional.some(({ hash }) => skipped.has(hash)));
  }

  settle({ entry, turn }: Execution, { hasRun, hasSucceeded, hasChanged, role }: Effect): void {
    if (!hasRun || !hasSucceeded) return;
    const subjects = this.#subjects.of(entry, this.#sid);
    const subject = subjects.get(turn?.label ?? "") ?? subjects.get("");
    if (subject && !subject.isPartial) {
      this.#ran.add(subject.hash).add(subject.base ?? subject.hash);
    }
    for (const hash of role?.corrected ?? []) this.#ran.add(hash);
    const isWork = hasChanged || controlsService(entry) || isHealthCheck(entry);
    this.#hasWorked ||= isWork && this.#remaining.has(entry);
  }

  end(leaf: Entry, end: TaskEnd): void {
    if (end === "excluded") {
      for (const { hash } of this.#subjects.of(leaf, this.#sid).values()) this.#skipped.add(hash);
    }
    if (end === "missed" || !this.#remaining.delete(leaf) || this.#remaining.size > 0) return;
    const skipped = this.listSkipped();
    this.#entries = this.#entries.flatMap((e) => skipped.includes(e) ? e : this.#conclude(e) ?? []);
  }

  /** Returns the entry that stays open after the tasks of the host have succeeded. */
  #conclude(entry: JournalEntry): JournalEntry | undefined {
    const { conditional = [], ...rest } = entry;
    const { subjects = [], isIntact = false } = entry;
    const isRepaired = this.#isRollingRun && (this.#hasWorked || isIntact);
    const isDone = subjects.length > 0
      ? subjects.every(({ hash }) => this.#ran.has(hash))
      : isRepaired;
    if (isDone) return undefined;
    if (!isRepaired) return entry;
    const open = conditional.filter(({ hash }) => !this.#ran.has(hash));
    return { ...rest, isRepaired, ...open.length > 0 && { conditional: open } };
  }
}
