// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The journal of open work during one run: triggered tasks, the `always` of begun blocks, and hosts
 * inside a `serial` block, a batch or a role. The caller stores the entries for the next run.
 *
 * A task counts as having changed its host from the moment it is rendered into a request until its
 * result says otherwise, so that neither a crash nor a lost connection loses work.
 *
 * @module
 */

import { Findings, sourceError } from "../finding.ts";
import { withEarlierChanges } from "./earlier_changes.ts";
import { matchEntry } from "./entry_matching.ts";
import type { Effect, Execution, TaskEnd } from "./execution.ts";
import { migrateEntries } from "./former_identities.ts";
import { HostRepair } from "./host_repair.ts";
import {
  findSelectorFault,
  type JournalEntry,
  marksHost,
  type OpenEntries,
  parseSelectors,
  selectorsOf,
  WHOLE_RUN,
} from "./journal_entry.ts";
import { findSuccessors, OpenRoles, withoutSubjects } from "./open_roles.ts";
import { OpenWork } from "./open_work.ts";
import { chainBelow, chainOf, type Entry } from "./outline.ts";
import { placeOfUnit, type RunSpec } from "./plan.ts";
import { KEEPER } from "./results.ts";
import { tagsOf } from "./tags.ts";
import { appliesRole } from "./task_effects.ts";
import { ownerOf, type TrackedTask, TrackedTasks } from "./tracked_tasks.ts";
import type { Iteration, View } from "./view.ts";

function append<K, V>(lists: Map<K, V[]>, key: K, value: V): void {
  if (!lists.get(key)?.push(value)) lists.set(key, [value]);
}

export class Journal {
  /** The tasks that run on some hosts at a time. */
  readonly rolling: ReadonlySet<Entry>;
  /** The hosts that other tasks than those of this run have left unfinished. */
  readonly repairs = new Map<string, HostRepair>();
  /** The unfinished hosts on which conditions have skipped begun work. */
  readonly stalled = new Set<string>();
  /** The entries that the operator has closed. */
  readonly closed = new Map<string, JournalEntry[]>();
  readonly roles: OpenRoles;
  /** The other entries for which this run has no task on the host. */
  readonly #unmatched = new Map<string, JournalEntry[]>();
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

  /** @throws SourceError if an entry that the operator closes does not exist. */
  constructor(view: View, spec: RunSpec) {
    const { journal = new Map(), closes = [], tags, batches } = spec;
    const { leaves, groups } = view.plan;
    this.rolling = new Set(batches ? leaves : groups.flatMap(({ pacer }) => pacer?.leaves ?? []));
    [this.#view, this.#tasks] = [view, new TrackedTasks(view, spec)];
    this.roles = new OpenRoles(view, this.#tasks.subjects);
    this.#tags = tags && `${tags.only.toSorted()} -${tags.skip.toSorted()}`;
    for (const tracked of this.#tasks.all) {
      for (const source of tracked.sources) append(this.#bySource, source, tracked);
      for (const leaf of tracked.leaves) append(this.#byLeaf, leaf, tracked);
      for (const read of tracked.reads) append(this.#byRead, read, tracked);
    }
    const [selectors, fault] = [parseSelectors(closes), findSelectorFault(closes, journal)];
    if (fault) throw sourceError(placeOfUnit(view.plan.what), "journal_entry_unknown", fault);
    const owners = new Set([KEEPER, WHOLE_RUN, ...view.plan.sids]);
    for (const [owner, entries] of migrateEntries(view, journal)) {
      this.#touched.add(owner);
      for (const entry of entries) {
        if (selectorsOf(owner, entry).some((each) => selectors.has(each))) {
          append(this.closed, owner, entry);
        } else if (!owners.has(owner) || !this.#inherit(owner, entry)) {
          append(this.#unmatched, owner, entry);
          this.roles.inherit(owner, entry, (stored) => [stored]);
        }
      }
      this.#beginRepair(owner);
    }
    const affected = this.listInherited().flatMap((work) => [work, ...this.#passChanges(work)]);
    for (const work of new Set(affected)) this.#showEarlierChanges(work);
  }

  /** Returns the entries for which this run has no task on the host. */
  listUnmatched(): [string, JournalEntry[]][] {
    return [...this.#unmatched.keys()].map((owner) => [owner, this.#unmatchedOf(owner)]);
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
    if (appliesRole(entry)) this.roles.begin(execution, sid);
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
  settle(execution: Execution, sid: string, effect: Effect): void {
    const [{ entry }, { hasRun, hasChanged }] = [execution, effect];
    for (const { tracked, causes } of this.#touchAll(this.#bySource.get(entry), sid)) {
      if (!(tracked.kind === "onchanges" ? hasChanged : hasRun)) causes.delete(execution);
    }
    for (const work of this.#workWith(entry, sid)) work.settle(execution, effect);
    this.repairs.get(sid)?.settle(execution, effect);
    if (appliesRole(entry)) this.roles.settle(execution, sid, effect);
    if (effect.hasSucceeded && effect.role?.corrected.length) {
      this.#unmatched.set(
        sid,
        withoutSubjects(this.#unmatched.get(sid) ?? [], effect.role.corrected),
      );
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
      if (entry === undefined || items.length === 0) continue;
      const hasRemainder = this.#unmatched.get(work.owner)?.some((e) => e.items === entry.items);
      if (hasRemainder) continue;
      append(this.#unmatched, work.owner, { ...entry, items, subjects: [], isRemoved: true });
    }
  }

  /** Records the end of a task, with the items that it has missed. */
  end(leaf: Entry, sid: string, end: TaskEnd, missed: readonly Iteration[]): void {
    for (const work of missed.length > 0 ? this.#loopsOf(leaf, sid) : []) work.endLoop(missed);
    if (this.repairs.has(sid) && !this.#view.plan.isDry) {
      this.repairs.get(sid)?.end(leaf, end);
      this.#touched.add(sid);
    }
    for (const work of this.#workWith(leaf, sid)) {
      if (work.owner === WHOLE_RUN && this.#view.runsElsewhere(leaf, sid)) continue;
      this.#touched.add(work.owner);
      if (this.#view.plan.deselected.has(leaf) || this.#mayRunElsewhere(work, leaf, end, sid)) {
        continue;
      }
      work.isInterrupted ||= end === "missed";
      if (end === "missed" || end === "untriggered") continue;
      const skipsBegunWork = work.conditional.end(leaf, end === "done") ||
        end === "excluded" && this.#isBegunButExcluded(work, sid);
      if (skipsBegunWork) work.skipped.add(leaf);
      else work.done.set(leaf, ++this.#time);
      if (skipsBegunWork && marksHost(work.tracked) && !work.isRepaired) this.stalled.add(sid);
    }
  }

  /** Records the end of a batch. A host that only waits for a later batch is not unfinished. */
  endBatch(sid: string): void {
    for (const { tracked, isInterrupted, begun } of this.#work.get(sid)?.values() ?? []) {
      if (tracked.kind === "batch" && !isInterrupted) begun.clear();
    }
    this.#touched.add(sid);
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
    const owners = [...new Set([...this.#unmatched.keys(), ...this.#work.keys()])].sort();
    return new Map(
      owners.map((owner) => [owner, this.#entriesOf(owner)] as const).filter(([, own]) => own[0]),
    );
  }

  /** Returns the open entries whose hosts and tasks this run has selected. */
  listSelected(): OpenEntries {
    const { deselected } = this.#view.plan;
    const isSelected = (work: OpenWork) =>
      work.leaves.values().some((leaf) => !deselected.has(leaf) && this.#isDue(work, leaf));
    const selected = new Map([...this.repairs].map(([sid, repair]) => [sid, repair.listSkipped()]));
    for (const work of this.#work.values().flatMap((own) => own.values())) {
      if (work.isActive && !work.isRepaired && isSelected(work)) {
        append(selected, work.owner, this.#describe(work));
      }
    }
    return selected;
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
    return [...this.#unmatchedOf(owner), ...open.map((work) => this.#describe(work))]
      .map((entry) => this.roles.addTo(entry, owner));
  }

  #unmatchedOf(owner: string): JournalEntry[] {
    return [...this.#unmatched.get(owner) ?? [], ...this.repairs.get(owner)?.entries ?? []];
  }

  /** The remainder of an entry marks its host only for the runs that have one of its subjects. */
  #beginRepair(sid: string): void {
    const { marks, others = [] } = Object.groupBy(
      this.#unmatched.get(sid) ?? [],
      (entry) =>
        marksHost(entry) && (!entry.isRemoved || this.#tasks.hasSubjectOf(entry, sid))
          ? "marks"
          : "others",
    );
    if (marks === undefined) return;
    this.#unmatched.set(sid, others);
    this.repairs.set(
      sid,
      new HostRepair(this.#view, this.#tasks.subjects, this.rolling, sid, marks),
    );
  }

  #describe(work: OpenWork): JournalEntry {
    return {
      ...work.identity ??= this.#tasks.describe(work.tracked, work.owner),
      ...work.describeProgress((leaf) => this.#isDue(work, leaf)),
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
      isActive || kind !== "onchanges" || chain.every((each) => each !== entry)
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
    if (!wasBegun || kind === "always" || entry === undefined) return false;
    return !new Findings().attempt(() => this.#view.isFor(entry, sid));
  }

  /** Returns whether this run has a task for the entry. */
  #inherit(owner: string, entry: JournalEntry): boolean {
    // The task may have gained `run_once`.
    const findWork = (tracked: TrackedTask) =>
      [owner, WHOLE_RUN].map((each) => this.#workOf(tracked, each)).find((e) => e.leaves.size > 0);
    const match = matchEntry(this.#tasks, entry, owner, (each) => findWork(each) !== undefined);
    if (match === undefined) return false;
    if (match.remainder) append(this.#unmatched, owner, match.remainder);
    this.roles.inherit(
      owner,
      entry,
      (stored) =>
        match.remainder?.subjects?.includes(stored) ? [stored] : findSuccessors(
          stored,
          match.tasks.flatMap((each) => this.#tasks.subjectsOf(each, owner)),
        ),
    );
    for (const work of match.tasks.flatMap((each) => findWork(each) ?? [])) {
      work.inherit(entry, this.#tasks.describe(work.tracked, owner));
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
    if (earlierChanges.length === 0 || entry === undefined) return;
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
    const known = own.get(tracked);
    if (known) return known;
    const isOwn = (leaf: Entry) =>
      ownerOf(tracked, leaf, owner === KEEPER || owner === WHOLE_RUN ? "" : owner) === owner &&
      (owner === WHOLE_RUN ? this.#view.plan.members.map(({ sid }) => sid) : [owner])
        .some((sid) => this.#view.mayBeFor(leaf, sid));
    const work = new OpenWork(
      tracked,
      owner,
      new Set(tracked.leaves.filter(isOwn)),
      this.#tasks.subjects,
    );
    this.#work.set(owner, own.set(tracked, work));
    return work;
  }
}
