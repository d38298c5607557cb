// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored form of the journal: the work that runs have begun or triggered, and not finished. @module */

import { listedNames } from "../../../lib/base/words.ts";
import { type Fingerprint, shortHash } from "./fingerprint.ts";

/** Takes the place of a SID for the entry of a `run_once` task. It is not a valid host name. */
export const WHOLE_RUN = "(run_once)";

/** The key of the language that makes a run owe work. */
export type WorkKind = "onchanges" | "always" | "serial";

/** A register that has changed, and that the open work reads. */
export type EarlierChange = {
  readonly register: string;
  /** Absent for the host of the entry. */
  readonly sid?: string;
  /** Absent for all items, and without a loop. */
  readonly items?: readonly Fingerprint[];
};

/** Contains only source text and hashes. Entries of 0.4.0 have none of the optional fields. */
export type JournalEntry = {
  /** By default `onchanges`. */
  readonly kind?: WorkKind;
  /** The scenario or destiny that ran last. */
  readonly scenario: string;
  /** `DESTINY: TASK` for the `apply` that contains the task, or an empty string. */
  readonly within: string;
  readonly name: string;
  readonly onchanges: string;
  readonly task?: Fingerprint;
  /** The input of the destiny. */
  readonly input?: Fingerprint;
  /** The number of tasks inside the task. */
  readonly size?: number;
  /** The loop items and the inputs of destinies inside the task. */
  readonly targets?: readonly Fingerprint[];
  /** Set if the entry stands only for the tasks or targets that a later run did not have. */
  readonly isRemoved?: true;
  /** The unfinished items of a loop that stopped halfway. */
  readonly items?: readonly Fingerprint[];
  readonly changed?: readonly EarlierChange[];
  /** By default `begun`. */
  readonly status?: "due" | "begun" | "failed";
  /** The tag selection of the run that began a block. */
  readonly tags?: string;
};

/** Journal entries by SID, `KEEPER` or `WHOLE_RUN`. */
export type OpenEntries = ReadonlyMap<string, readonly JournalEntry[]>;

/** Returns the ID that an operator closes an entry with. The same work has one ID on all hosts. */
export function idOf(
  { kind = "onchanges", within, name, task, input, isRemoved }: JournalEntry,
): string {
  return shortHash(JSON.stringify([kind, within, name, task, input, isRemoved]));
}

export function describeEntry(entry: JournalEntry): string {
  const { kind = "onchanges", name, within, scenario } = entry;
  const part = entry.isRemoved ? "a removed part of " : "";
  const noun =
    { onchanges: "triggered task", always: '"always" of', serial: '"serial" task' }[kind];
  return `entry ${idOf(entry)}, ${part}the ${noun} "${name}"${
    within && ` (${within})`
  } in "${scenario}"`;
}

/** Returns one line for each piece of work, with its hosts. */
export function describeEntries(entries: OpenEntries): string[] {
  const all = [...entries].flatMap(([sid, own]) => own.map((entry) => ({ sid, entry })));
  return [...Map.groupBy(all, ({ entry }) => describeEntry(entry))].map(([text, group]) =>
    `${text}, on ${listedNames([...new Set(group.map(({ sid }) => sid))])}`
  );
}

/** Returns the words with which an operator can close an entry. */
export function selectorsOf(sid: string, entry: JournalEntry): string[] {
  return ["all", sid.toLowerCase(), idOf(entry)];
}

/** Parses repeated and comma-separated selectors. */
export function parseSelectors(lists: readonly string[]): Set<string> {
  return new Set(lists.flatMap((list) => list.toLowerCase().match(/[^\s,]+/g) ?? [""]));
}

/** Returns a message if a selector matches no entry. */
export function findSelectorFault(
  lists: readonly string[],
  entries: OpenEntries,
): string | undefined {
  const known = [...entries].flatMap(([sid, own]) => own.flatMap((e) => selectorsOf(sid, e)));
  const [wrong] = parseSelectors(lists).difference(new Set(["all", ...known]));
  if (wrong === undefined) return undefined;
  return `No open journal entry has the ID or host "${wrong}": a dry run lists the entries`;
}
