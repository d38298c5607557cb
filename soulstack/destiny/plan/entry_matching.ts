// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which tasks of a run finish a stored journal entry. A task finishes only the subjects that
 * it runs for. An edit of the task, or a new value of a state field, is a correction: the corrected
 * subject takes the place of the stored one.
 *
 * @module
 */

import { type JournalEntry, marksHost, type Subject } from "./journal_entry.ts";
import type { TrackedTask, TrackedTasks } from "./tracked_tasks.ts";

export interface Match {
  readonly tasks: readonly TrackedTask[];
  /** The part of the entry that these tasks do not finish. */
  readonly remainder?: JournalEntry;
}

type Overlap = "all" | "some" | "none";

/** Says how many of the stored triggers the sources of the tasks have. */
function compareTriggers(
  { subjects }: TrackedTasks,
  { triggers = [] }: JournalEntry,
  found: readonly TrackedTask[],
  owner: string,
): Overlap {
  if (triggers.length === 0) return "all";
  const present = subjects.list(found.flatMap(({ sources }) => sources), owner);
  const { size } = new Set(present.map(({ hash }) => hash)).intersection(new Set(triggers));
  return size === triggers.length ? "all" : size > 0 ? "some" : "none";
}

/** Compares an entry with the tasks whose source text it stands for. */
function matchTasks(
  all: TrackedTasks,
  stored: JournalEntry,
  tasks: readonly TrackedTask[],
  owner: string,
): Match | undefined {
  const { subjects = [], conditional = [], ...rest } = stored;
  const removed = all.findRemoved(stored, tasks, owner);
  const triggers = compareTriggers(all, stored, tasks, owner);
  const isForeign = all.isOfOtherScenario(stored);
  const present = tasks.flatMap((each) => all.subjectsOf(each, owner));
  const hashes = new Set(
    present.flatMap(({ hash, generic = hash, base = hash }) => [hash, generic, base]),
  );
  const texts = new Set(
    tasks.flatMap(({ leaves }) => leaves).map((e) => all.subjects.writtenOf(e)),
  );
  const mayBeEdited = !removed && !isForeign && !stored.isRemoved;
  const isCovered = ({ hash, generic = hash, base = hash, written, isPartial }: Subject) => {
    // A subject cannot be rendered before a task has generated its secret.
    const wasUnrendered = isPartial && hash === written;
    if (hashes.has(hash) || wasUnrendered && texts.has(written)) {
      return !isPartial || triggers === "all";
    }
    // The sources of a triggered role say what it acts on. For other roles, their host decides.
    const hasOtherVariables = !marksHost(stored) && hashes.has(base);
    const isCorrected = hashes.has(generic) || hasOtherVariables ||
      mayBeEdited && !texts.has(written);
    return isCorrected && triggers === "all";
  };
  const missing = subjects.filter((each) => !isCovered(each));
  if (missing.length === 0 && !removed) return { tasks };

  const coversNone = missing.length === subjects.length;
  const isOtherObject = coversNone && triggers === "none";
  const isOtherUpdate = isForeign && marksHost(stored);
  // The run that left a remainder has already done the other work.
  const addsNothing = stored.isRemoved && (coversNone || missing.length === 0);
  if (isOtherObject || isOtherUpdate || addsNothing) return undefined;
  const skipped = conditional.filter(({ hash }) => missing.some((each) => each.hash === hash));
  const remainder: JournalEntry = {
    ...rest,
    targets: removed?.targets ?? [],
    isRemoved: true,
    subjects: missing,
    ...skipped.length > 0 && { conditional: skipped },
  };
  return { tasks, remainder };
}

/** Finds a handler or an `always` that is written differently, but has exactly these subjects. */
function matchSubjects(
  all: TrackedTasks,
  stored: JournalEntry,
  candidates: readonly TrackedTask[],
  owner: string,
): Match | undefined {
  const { kind, subjects = [] } = stored;
  const isNamed = subjects.length > 0 && subjects.every(({ isPartial }) => !isPartial);
  // Loop items can differ in parameters that name no subject.
  if (!isNamed || marksHost(stored) || stored.targets?.length) return undefined;
  const keyOf = (list: readonly Subject[]) => list.map(({ hash }) => hash).join();
  const same = candidates.find((each) =>
    each.kind === kind && keyOf(all.subjectsOf(each, owner)) === keyOf(subjects)
  );
  return same && { tasks: [same] };
}

/** `isSelected` says whether a task may run for the owner of the entry. */
export function matchEntry(
  all: TrackedTasks,
  stored: JournalEntry,
  owner: string,
  isSelected: (tracked: TrackedTask) => boolean,
): Match | undefined {
  const found = all.find(stored, owner).filter(isSelected);
  const match = found.length > 0 ? matchTasks(all, stored, found, owner) : undefined;
  return match ?? matchSubjects(all, stored, all.all.filter(isSelected), owner);
}
