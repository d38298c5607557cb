// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The journal of open work during one run: triggered tasks, the `always` of begun blocks, and hosts
 * inside a `serial` block. The caller stores the entries, and passes them to the next run.
 *
 * A task counts as having changed its host from the moment it is rendered into a request until its
 * result says otherwise, so that neither a crash nor a lost connection loses work.
 *
 * @module
 */

import { Findings, sourceError } from "../finding.ts";
import { withEarlierChanges } from "./earlier_changes.ts";
import {
  findSelectorFault,
  type JournalEntry,
  type OpenEntries,
  parseSelectors,
  selectorsOf,
  WHOLE_RUN,
} from "./journal_entry.ts";
import { type Execution, OpenWork } from "./open_work.ts";
import { chainBelow, chainOf, type Entry } from "./outline.ts";
import { placeOfUnit, type RunSpec } from "./plan.ts";
import { KEEPER } from "./results.ts";
import { tagsOf } from "./tags.ts";
import { ownerOf, type TrackedTask, TrackedTasks } from "./tracked_tasks.ts";
import type { Iteration, View } from "./view.ts";

/** What a task that was sent has done, or may have done. */
export interface Effect {
  readonly hasRun: boolean;
  readonly hasChanged: boolean;
  /** Whether the task itself has failed, as opposed to a cancellation or a lost connection. */
  readonly hasFailed: boolean;
}

/** `excluded` means that conditions skipped the task; `missed`, that it failed or was stopped. */
export type TaskEnd = "done" | "excluded" | "untriggered" | "missed";

function append<K, V>(lists: Map<K, V[]>, key: K, value: V): void {
  if (!lists.get(key)?.push(value)) lists.set(key, [value]);
}

export class Journal {
  /** The entries for which this run has no task on the host. */
  readonly unmatched = new Map<string, JournalEntry[]>();
  /** The entries that the operator has closed. */
  readonly closed = new Map<string, JournalEntry[]>();
  readonly #view: View;
  readonly #tasks: TrackedTasks;
  readonly #tags: string | undefined;
  readonly #bySource = new Map<Entry, TrackedTask[]>();
  readonly #byLeaf = new Map<Entry, TrackedTask[]>();
  readonly #byRead = new Map<Entry, TrackedTask[]>();
  readonly #work = new Map<string, Map<TrackedTask, OpenWork>>();
  readonly #touched = new Set<string>();
  readonly #taken = new Map<string, string>();
  #time = 0;
  #isStalled = false;

  /** @throws SourceError if an entry that the operator closes does not exist. */
  constructor(view: View, { journal = new Map(), closes = [], tags }: RunSpec) {
    [this.#view, this.#tasks] = [view, new TrackedTasks(view)];
    this.#tags = tags && `${tags.only.toSorted()} -${tags.skip.toSorted()}`;
    for (const tracked of this.#tasks.all) {
      for (const source of tracked.sources) append(this.#bySource, source, tracked);
      for (const leaf of tracked.leaves) append(this.#byLeaf, leaf, tracked);
      for (const read of tracked.reads) append(this.#byRead, read, tracked);
    }
    const [selectors, fault] = [parseSelectors(closes), findSelectorFault(closes, journal)];
    if (fault) throw sourceError(placeOfUnit(view.plan.what), "journal_entry_unknown", fault);
    const owners = new Set([KEEPER, WHOLE_RUN, ...view.plan.sids]);
    for (const [owner, entries] of journal) {
      this.#touched.add(owner);
      for (const entry of entries) {
        if (selectorsOf(owner, entry).some((each) => selectors.has(each))) {
          append(this.closed, owner, entry);
        } else if (!owners.has(owner) || !this.#inherit(owner, entry)) {
          append(this.unmatched, owner, entry);
        }
      }
    }
    const affected = this.listInherited().flatMap((work) => [work, ...this.#passChanges(work)]);
    for (const work of new Set(affected)) this.#showEarlierChanges(work);
  }

  /** Whether this run has skipped a host that an earlier run left inside a `serial` block. */
  get isStalled(): boolean {
    return this.#isStalled;
  }

  listInherited(): OpenWork[] {
    return [...this.#work.values()].flatMap((own) => [...own.values()])
      .filter(({ isInherited }) => isInherited);
  }

  isOpen(work: OpenWork): boolean {
    return work.isActive && work.leaves.values().some((leaf) => this.#isDue(work, leaf));
  }

  /** Returns the open work that needs a task on a host, the outermost first. */
  listDue(leaf: Entry, sid: string): OpenWork[] {
    return this.#workWith(leaf, sid).filter((work) => this.#isDue(work, leaf));
  }

  /** Records that a task is about to be sent. */
  begin(execution: Execution, sid: string): void {
    const [{ entry, turn }, time] = [execution, ++this.#time];
    for (const work of this.#touchAll(this.#bySource.get(entry), sid)) {
      work.causes.set(execution, time);
    }
    for (const work of this.#workWith(entry, sid)) {
      work.begun.add(execution);
      work.done.delete(entry);
      this.#touched.add(work.owner);
    }
    for (const source of chainOf(entry)) {
      for (const work of this.#touchAll(this.#byRead.get(source), sid)) {
        work.changes.set(execution, {
          register: source.task.register ?? "",
          ...work.owner !== sid && { sid },
          ...source === entry && turn?.item && { items: [turn.item().fingerprint] },
        });
      }
    }
  }

  /** Takes back what {@linkcode begin} has assumed, and the task has not done. */
  settle(execution: Execution, sid: string, { hasRun, hasChanged, hasFailed }: Effect): void {
    const { entry } = execution;
    for (const { tracked, causes } of this.#touchAll(this.#bySource.get(entry), sid)) {
      if (!(tracked.kind === "onchanges" ? hasChanged : hasRun)) causes.delete(execution);
    }
    for (const work of this.#workWith(entry, sid)) {
      if (!hasRun) work.begun.delete(execution);
      work.hasFailed ||= hasFailed;
    }
    for (const source of hasChanged ? [] : chainOf(entry)) {
      for (const work of this.#touchAll(this.#byRead.get(source), sid)) {
        work.changes.delete(execution);
      }
    }
  }

  /** Records the iterations of a task. An unfinished item that is not among them stays open. */
  beginLoop(leaf: Entry, sid: string, turns: readonly Iteration[]): void {
    for (const work of this.#loopsOf(leaf, sid)) {
      const [items, [entry]] = [work.beginLoop(turns, ++this.#time), work.inherited];
      if (entry && items.length > 0) {
        append(this.unmatched, work.owner, { ...entry, items, isRemoved: true });
      }
    }
  }

  /** Records the end of a task, with the items that it has missed. */
  end(leaf: Entry, sid: string, end: TaskEnd, missed: readonly Iteration[]): void {
    for (const work of missed.length > 0 ? this.#loopsOf(leaf, sid) : []) work.endLoop(missed);
    for (const work of this.#workWith(leaf, sid)) {
      if (work.owner === WHOLE_RUN && this.#view.runsElsewhere(leaf, sid)) continue;
      this.#touched.add(work.owner);
      if (this.#view.plan.deselected.has(leaf) || this.#mayRunElsewhere(work, leaf, end, sid)) {
        continue;
      }
      work.isSkipped = end === "excluded" && this.#isBegunButExcluded(work, sid);
      this.#isStalled ||= work.isSkipped && work.tracked.kind === "serial";
      if (end === "done" || end === "excluded" && !work.isSkipped) {
        work.done.set(leaf, ++this.#time);
      }
    }
  }

  /** Makes an `always` task that has run ahead of its block due again for the work around it. */
  rewind(leaf: Entry, sid: string): void {
    for (const { tracked, done, owner } of this.#workWith(leaf, sid)) {
      if (tracked.kind !== "always") done.delete(leaf);
      this.#touched.add(owner);
    }
  }

  /** Returns all open entries. */
  list(): OpenEntries {
    const owners = [...new Set([...this.unmatched.keys(), ...this.#work.keys()])].sort();
    return new Map(
      owners.map((owner) => [owner, this.#entriesOf(owner)] as const).filter(([, own]) => own[0]),
    );
  }

  /** Returns the open entries whose hosts and tasks this run has selected. */
  listSelected(): OpenEntries {
    const { deselected } = this.#view.plan;
    const isSelected = (work: OpenWork) =>
      work.leaves.values().some((leaf) => !deselected.has(leaf) && this.#isDue(work, leaf));
    const open = [...this.#work.values()].flatMap((own) => [...own.values()]).filter(isSelected);
    return new Map(
      [...Map.groupBy(open, ({ owner }) => owner)]
        .map(([owner, own]) => [owner, own.map((work) => this.#describe(work))]),
    );
  }

  /** Returns all entries of the hosts for which they have changed since the last call. */
  takeChanges(): OpenEntries {
    const changes = new Map<string, JournalEntry[]>();
    for (const owner of this.#view.plan.isDry ? [] : this.#touched) {
      const entries = this.#entriesOf(owner);
      const text = JSON.stringify(entries);
      if (text !== this.#taken.get(owner)) changes.set(owner, entries);
      this.#taken.set(owner, text);
    }
    this.#touched.clear();
    return changes;
  }

  #entriesOf(owner: string): JournalEntry[] {
    const open = [...this.#work.get(owner)?.values() ?? []].filter((work) => this.isOpen(work));
    return [
      ...this.unmatched.get(owner) ?? [],
      ...open.map((work) => this.#describe(work)),
    ];
  }

  #describe(work: OpenWork): JournalEntry {
    return {
      ...work.subject ??= this.#tasks.describe(work.tracked, work.owner),
      ...work.describeProgress(),
      ...this.#tags && this.#followsTags(work) && { tags: this.#tags },
    };
  }

  #isDue(work: OpenWork, leaf: Entry): boolean {
    if (!work.isActive || !work.leaves.has(leaf) || work.isDone(leaf)) return false;
    const isLeftOut = this.#view.plan.deselected.has(leaf) &&
      (this.#followsTags(work) || tagsOf(leaf).includes("never") && !this.#isAllLeftOut(work));
    if (isLeftOut) return false;
    const chain = chainBelow(work.isInherited ? work.tracked.entry : undefined, leaf);
    return this.#workWith(leaf, work.owner).every(({ tracked: { kind, entry }, isActive }) =>
      isActive || kind !== "onchanges" || !chain.includes(entry)
    );
  }

  #isAllLeftOut({ wasBegun, leaves }: OpenWork): boolean {
    return wasBegun && leaves.isSubsetOf(this.#view.plan.deselected);
  }

  /** A block owes only the tasks that the run which began it had selected. */
  #followsTags({ tracked, inherited }: OpenWork): boolean {
    return tracked.kind !== "onchanges" && inherited.every(({ tags }) => tags === this.#tags);
  }

  /** A `run_once` task is excluded only when the last host that may get it has skipped it. */
  #mayRunElsewhere({ owner }: OpenWork, leaf: Entry, end: TaskEnd, sid: string): boolean {
    const view = this.#view;
    return owner === WHOLE_RUN && end === "excluded" &&
      !(view.mayBeFor(leaf, sid) && sid === view.plan.sids.findLast((e) => view.mayBeFor(leaf, e)));
  }

  #isBegunButExcluded({ wasBegun, tracked: { kind, entry } }: OpenWork, sid: string): boolean {
    return wasBegun && kind !== "always" &&
      !new Findings().attempt(() => this.#view.isFor(entry, sid));
  }

  /** Returns whether this run has a task for the entry. */
  #inherit(owner: string, entry: JournalEntry): boolean {
    const found = this.#tasks.find(entry, owner).flatMap((tracked) => {
      const own = this.#workOf(tracked, owner);
      // The task may have gained `run_once`.
      return own.leaves.size > 0 ? own : this.#workOf(tracked, WHOLE_RUN);
    }).filter(({ leaves }) => leaves.size > 0);
    const removed = this.#tasks.findRemoved(entry, found.map(({ tracked }) => tracked), owner);
    if (found.length === 0 || removed && entry.isRemoved) return false;
    if (removed) append(this.unmatched, owner, removed);
    for (const work of found) {
      const { registers, task } = work.tracked.entry;
      // Without a usable record of the changes, any source may have changed.
      const isKnown = entry.changed?.every(({ register }) => registers.has(register)) ??
        entry.task === this.#tasks.describe(work.tracked, owner).task;
      const changed = isKnown
        ? entry.changed
        : work.tracked.reads.flatMap(({ task: { register = "" } }) =>
          task.onchanges.includes(register) ? { register } : []
        );
      work.inherited.push({ ...entry, ...changed && { changed } });
      this.#touched.add(work.owner);
    }
    return true;
  }

  /** Gives the earlier changes to the work that this work may trigger, and returns that work. */
  #passChanges({ tracked, owner, earlierChanges }: OpenWork): OpenWork[] {
    const followers = this.#touchAll(tracked.followers, owner === WHOLE_RUN ? KEEPER : owner);
    for (const work of followers) {
      const host = work.owner === owner ? {} : { sid: owner };
      work.passedChanges.push(...earlierChanges.map((change) => ({ ...host, ...change })));
    }
    return followers;
  }

  #showEarlierChanges({ tracked: { kind, entry, leaves }, owner, earlierChanges }: OpenWork): void {
    if (earlierChanges.length === 0) return;
    const adjust = withEarlierChanges(this.#view, entry.registers, earlierChanges);
    const tasks = kind === "always"
      ? leaves.flatMap((e) => chainBelow(entry, e)[0] ?? [])
      : [entry];
    for (const task of new Set(tasks)) {
      for (const sid of this.#sidsOf(owner)) this.#view.adjustScope(task, sid, adjust);
    }
  }

  #sidsOf(owner: string): readonly string[] {
    return owner === WHOLE_RUN ? this.#view.plan.sids : [owner];
  }

  #loopsOf(leaf: Entry, sid: string): OpenWork[] {
    return this.#workWith(leaf, sid).filter(({ tracked: { kind, entry } }) =>
      kind === "onchanges" && entry === leaf && leaf.task.loop !== undefined
    );
  }

  #workWith(leaf: Entry, sid: string): OpenWork[] {
    return this.#byLeaf.get(leaf)?.map((each) => this.#workOf(each, ownerOf(each, leaf, sid))) ??
      [];
  }

  /** Returns the work that a task on a host affects. A task on the Keeper affects every host. */
  #touchAll(tasks: readonly TrackedTask[] | undefined, sid: string): OpenWork[] {
    const affected = (tasks ?? []).flatMap((tracked) =>
      [KEEPER, WHOLE_RUN, ...sid === KEEPER ? this.#view.plan.sids : [sid]]
        .map((owner) => this.#workOf(tracked, owner))
    ).filter(({ leaves }) => leaves.size > 0);
    for (const { owner } of affected) this.#touched.add(owner);
    return affected;
  }

  #workOf(tracked: TrackedTask, owner: string): OpenWork {
    const own = this.#work.get(owner) ?? new Map<TrackedTask, OpenWork>();
    const isOwn = (leaf: Entry) =>
      ownerOf(tracked, leaf, owner === KEEPER || owner === WHOLE_RUN ? "" : owner) === owner &&
      (owner === WHOLE_RUN ? this.#view.plan.members.map(({ sid }) => sid) : [owner])
        .some((sid) => this.#view.mayBeFor(leaf, sid));
    const work = own.get(tracked) ??
      new OpenWork(tracked, owner, new Set(tracked.leaves.filter(isOwn)));
    this.#work.set(owner, own.set(tracked, work));
    return work;
  }
}
