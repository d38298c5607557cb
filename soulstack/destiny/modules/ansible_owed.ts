// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares the work that a run of a role has left open, as a journal entry stores it. @module */

/** One task of a role, or one of its loop items. Both fields are hashes. */
export type RoleStep = {
  readonly task: string;
  /** Of the path, name or command. Empty if the task has none, and `HIDDEN` if it may be secret. */
  readonly subject: string;
};

export const HIDDEN = "?";

export type OwedWork = {
  /** The changes that have notified a handler. They show what the role acts on. */
  readonly changed: readonly RoleStep[];
  /** The changes whose handlers have not run. */
  readonly notified: readonly (RoleStep & { readonly handler: string })[];
  /** The tasks that have failed or were stopped, each with the tasks that have included it. */
  readonly unfinished:
    readonly (RoleStep & { readonly name: string; readonly includes: readonly string[] })[];
};

export const NOTHING_OWED: OwedWork = { changed: [], notified: [], unfinished: [] };

/** The open work of a role for one subject of the journal, which stands for its variables. */
export type OpenRole = OwedWork & {
  readonly subject: string;
  /** The subject without the variables. */
  readonly base: string;
  /** Names the host's records of the runs whose results have not arrived. */
  readonly records: readonly string[];
  /** Set if 0.6.0 or earlier has left the work, and so stored its handlers on the host. */
  readonly isOnHost?: true;
};

/** The parameter `journal`, which the sender adds to the task. */
export type RoleJournal = {
  /** Names the host's record of this run. */
  readonly record: string;
  /** The work that this run must finish. */
  readonly own: readonly OpenRole[];
  /** The work of other variables, which this run finishes if it acts on the same things. */
  readonly others: readonly OpenRole[];
};

/** The result's field `journal`, as JSON. */
export type RoleOutcome = {
  readonly owed: OwedWork;
  /** The subjects of the `others` that are finished. */
  readonly corrected: readonly string[];
};

function distinct<T>(items: readonly T[]): T[] {
  const keyOf = (item: T) => JSON.stringify(Object.entries(Object(item)).sort());
  return [...new Map(items.map((item) => [keyOf(item), item])).values()];
}

export function mergeOwed(all: readonly OwedWork[]): OwedWork {
  return {
    changed: distinct(all.flatMap(({ changed }) => changed)),
    notified: distinct(all.flatMap(({ notified }) => notified)),
    unfinished: distinct(all.flatMap(({ unfinished }) => unfinished)),
  };
}

/** Reads what an agent has reported. Returns `undefined` for anything else. */
export function parseOutcome(text: unknown): RoleOutcome | undefined {
  try {
    const { owed: { changed, notified, unfinished }, corrected }: RoleOutcome = JSON.parse(
      String(text),
    );
    const stepOf = ({ task, subject }: RoleStep) => ({
      task: String(task),
      subject: String(subject),
    });
    const owed = {
      changed: changed.map(stepOf),
      notified: notified.map((each) => ({ ...stepOf(each), handler: String(each.handler) })),
      unfinished: unfinished.map((each) => ({
        ...stepOf(each),
        name: String(each.name),
        includes: each.includes.map(String),
      })),
    };
    return { owed, corrected: corrected.map(String) };
  } catch {
    return undefined;
  }
}
