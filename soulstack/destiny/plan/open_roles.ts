// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Holds the handlers and tasks that roles owe, by host and subject. The journal stores them in the
 * entries that have these subjects, and gives them to the next run of the role.
 *
 * @module
 */

import {
  mergeOwed,
  type OpenRole,
  type OwedWork,
  type RoleJournal,
} from "../modules/ansible_owed.ts";
import type { Effect, Execution } from "./execution.ts";
import { firstMatches, shortHash } from "./fingerprint.ts";
import { type JournalEntry, marksHost, type Subject } from "./journal_entry.ts";
import type { Subjects } from "./subjects.ts";
import type { View } from "./view.ts";

function merge(all: readonly OpenRole[], { hash, base = hash }: Subject): OpenRole {
  return {
    ...mergeOwed(all),
    subject: hash,
    base,
    records: [...new Set(all.flatMap(({ records }) => records))],
    ...all.some(({ isOnHost }) => isOnHost) && { isOnHost: true },
  };
}

export class OpenRoles {
  readonly #view: View;
  readonly #subjects: Subjects;
  readonly #byHost = new Map<string, OpenRole[]>();
  /** The work before each execution that has been sent. */
  readonly #before = new Map<Execution, readonly OpenRole[]>();

  constructor(view: View, subjects: Subjects) {
    [this.#view, this.#subjects] = [view, subjects];
  }

  /** Takes over the work of an entry. `successorsOf` returns what has replaced a subject of it. */
  inherit(
    sid: string,
    entry: JournalEntry,
    successorsOf: (stored: Subject) => readonly Subject[],
  ): void {
    const isRole = ({ base }: Subject) => entry.kind === "role" || base !== undefined;
    for (const stored of marksHost(entry) ? entry.subjects?.filter(isRole) ?? [] : []) {
      const open = entry.roles?.filter(({ subject }) => subject === stored.hash) ??
        (entry.kind === "role" ? [{ ...merge([], stored), isOnHost: true }] : []);
      const moved = successorsOf(stored).map((subject) => merge(open, subject));
      this.#byHost.set(sid, [...this.#byHost.get(sid) ?? [], ...moved]);
    }
  }

  /** Returns an entry with the work of its subjects. Only the role's own entry has what it owes. */
  addTo(entry: JournalEntry, sid: string): JournalEntry {
    if (!marksHost(entry)) return entry;
    const roles = (entry.subjects ?? []).flatMap((subject) => {
      const open = this.#byHost.get(sid)?.filter((each) => each.subject === subject.hash) ?? [];
      if (open.length === 0) return [];
      const all = merge(open, subject);
      return entry.kind === "role" ? all : { ...merge([], subject), changed: all.changed };
    });
    return roles.length > 0 || entry.kind === "role" ? { ...entry, roles } : entry;
  }

  /** Returns the parameter of a role that is about to be sent. */
  describe(execution: Execution, sid: string): RoleJournal {
    const subject = this.#subjectOf(execution, sid);
    const { what } = this.#view.plan;
    const owner = "scenario" in what ? [what.service.name, what.incarnation.name] : [what.name];
    const { own = [], others = [] } = Object.groupBy(
      this.#byHost.get(sid)?.filter(({ base }) => base === subject.base) ?? [],
      (each) => [subject.hash, subject.base].includes(each.subject) ? "own" : "others",
    );
    const record = shortHash(JSON.stringify([owner, sid, subject.hash]));
    return { record, own, others };
  }

  /** Until its result arrives, only the host's record knows what the role owes. */
  begin(execution: Execution, sid: string): void {
    const [{ record, own }, subject] = [
      this.describe(execution, sid),
      this.#subjectOf(execution, sid),
    ];
    this.#before.set(execution, own);
    this.#replace(sid, own, [
      merge([...own, { ...merge([], subject), records: [record] }], subject),
    ]);
  }

  settle(execution: Execution, sid: string, { hasRun, hasSucceeded, role }: Effect): void {
    const [{ record, own, others }, before] = [
      this.describe(execution, sid),
      this.#before.get(execution),
    ];
    this.#before.delete(execution);
    if (!hasRun) return this.#replace(sid, own, before ?? []);
    if (hasSucceeded) {
      const corrected = others.filter(({ subject }) => role?.corrected.includes(subject));
      const done = {
        ...merge([], this.#subjectOf(execution, sid)),
        changed: role?.owed.changed ?? [],
      };
      return this.#replace(sid, [...own, ...corrected], [done]);
    }
    if (role === undefined) return;
    const owed = this.#masked(role.owed);
    // The real name of a masked handler stays on the host.
    const isMasked = owed.notified.length < role.owed.notified.length;
    const open = merge(own, this.#subjectOf(execution, sid));
    this.#replace(sid, own, [{ ...open, ...owed, records: isMasked ? [record] : [] }]);
  }

  #masked({ changed, notified, unfinished }: OwedWork): OwedWork {
    const { secrets } = this.#view.plan;
    return {
      changed,
      notified: notified.filter(({ handler }) => !secrets.areIn(handler)),
      unfinished: unfinished.map((step) => ({ ...step, name: secrets.mask(step.name) })),
    };
  }

  #replace(sid: string, old: readonly OpenRole[], added: readonly OpenRole[]): void {
    const kept = this.#byHost.get(sid)?.filter((each) => !old.includes(each)) ?? [];
    this.#byHost.set(sid, [...kept, ...added]);
  }

  #subjectOf({ entry, turn }: Execution, sid: string): Subject {
    const subjects = this.#subjects.of(entry, sid);
    const [first = { text: "", hash: "", base: "", written: "" }] = subjects.values();
    return subjects.get(turn?.label ?? "") ?? first;
  }
}

/** Returns the subjects of a task that take the place of a stored one, the closest ones first. */
export function findSuccessors(stored: Subject, present: readonly Subject[]): Subject[] {
  return firstMatches(present, [
    ({ hash }) => hash === stored.hash,
    ({ generic }) => generic !== undefined && generic === stored.generic,
    ({ base }) => base === (stored.base ?? stored.hash),
    () => true,
  ]);
}

/** Returns the entries without the subjects that a role's run with other variables has finished. */
export function withoutSubjects(
  entries: readonly JournalEntry[],
  finished: readonly string[],
): JournalEntry[] {
  return entries.flatMap((entry) => {
    const subjects = entry.subjects?.filter(({ hash }) => !finished.includes(hash)) ?? [];
    if (!marksHost(entry) || subjects.length === (entry.subjects?.length ?? 0)) return entry;
    return subjects.length > 0 || entry.targets?.length ? { ...entry, subjects } : [];
  });
}
