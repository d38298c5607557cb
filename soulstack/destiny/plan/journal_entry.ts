// SPDX-License-Identifier: AGPL-3.0-or-later

/** The stored form of the journal: the work that runs have begun or triggered, and not finished. @module */

import { listedNames } from "../../../lib/base/words.ts";
import type { OpenRole } from "../modules/ansible_owed.ts";
import { type Fingerprint, shortHash } from "./fingerprint.ts";

/** Takes the place of a SID for the entry of a `run_once` task. It is not a valid host name. */
export const WHOLE_RUN = "(run_once)";

/** The reasons for which a run owes work. */
export const WORK_KINDS = ["onchanges", "always", "serial", "batch", "role"] as const;

export type WorkKind = (typeof WORK_KINDS)[number];

/** Whether work of a kind leaves its host unfinished, and so perhaps out of service. */
export function marksHost({ kind = "onchanges" }: { readonly kind?: WorkKind }): boolean {
  return kind !== "onchanges" && kind !== "always";
}

/** The path, unit or command that a task acts on, with secrets masked. */
export type Subject = {
  /** Shortened for display. */
  readonly text: string;
  readonly hash: string;
  /** The hash of the source text, which tells an edit from other input. */
  readonly written: string;
  /** The hash without the values that the scenario sets in the state, if it contains any. */
  readonly generic?: string;
  /** Of a role: the hash without its variables, which is the `hash` of 0.6.0. */
  readonly base?: string;
  /** Set if a secret, `no_log` or a task result hides a part of the subject. */
  readonly isPartial?: true;
};

/** A register that has changed, and that the open work reads. */
export type EarlierChange = {
  readonly register: string;
  /** Absent for the host of the entry. */
  readonly sid?: string;
  /** Absent for all items, and without a loop. */
  readonly items?: readonly Fingerprint[];
};

/** Contains no secrets. Entries of 0.4.0 have none of the optional fields. */
export type JournalEntry = {
  /** The ID from before a migration changed its hashes. */
  readonly id?: string;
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
  /** Set if the entry stands only for the tasks, targets or subjects that a later run did not have. */
  readonly isRemoved?: true;
  /** The unfinished items of a loop that stopped halfway. */
  readonly items?: readonly Fingerprint[];
  readonly changed?: readonly EarlierChange[];
  /** By default `begun`. */
  readonly status?: "due" | "begun" | "failed";
  /** The tag selection of the run that began a block. */
  readonly tags?: string;
  /** Absent in the entries of 0.5.0 and earlier. */
  readonly subjects?: readonly Subject[];
  /** The hashes of some subjects of the tasks that open the entry. */
  readonly triggers?: readonly string[];
  /** The unfinished tasks whose conditions on results were true. Skipping does not finish them. */
  readonly conditional?: readonly Subject[];
  /** Set if the run ended at a point where it had left no command or service halfway. */
  readonly isIntact?: true;
  /** Set if a rolling run with other tasks has since repaired the host. The work is still open. */
  readonly isRepaired?: true;
  /** Of a role: the handlers and tasks that it owes. Absent in the entries of 0.6.0. */
  readonly roles?: readonly OpenRole[];
};

/** Journal entries by SID, `KEEPER` or `WHOLE_RUN`. */
export type OpenEntries = ReadonlyMap<string, readonly JournalEntry[]>;

/** Whether an entry keeps rolling runs from stopping other hosts. */
export function isUnfinished(entry: JournalEntry): boolean {
  return marksHost(entry) && !entry.isRepaired && entry.status !== "due";
}

/** Returns the ID that an operator closes an entry with. The same work has one ID on all hosts. */
export function idOf(
  { id, kind = "onchanges", within, name, task, input, isRemoved, subjects = [], triggers }:
    JournalEntry,
): string {
  if (id !== undefined) return id;
  const hashes = subjects.map(({ hash, isPartial }) => isPartial ? [hash, triggers] : hash);
  return shortHash(JSON.stringify([kind, within, name, task, input, isRemoved, ...hashes]));
}

const NOUNS: Readonly<Record<WorkKind, string>> = {
  onchanges: "triggered task",
  always: '"always" of',
  serial: '"serial" task',
  batch: "batch",
  role: "role task",
};
const MAX_NAMED_SUBJECTS = 3;

export function describeEntry(entry: JournalEntry): string {
  const { kind = "onchanges", name, within, scenario, subjects = [] } = entry;
  const part = entry.isRemoved ? "a remaining part of " : "";
  const task = kind === "batch" ? "" : ` "${name}"${within && ` (${within})`}`;
  const texts = (entry.conditional ?? subjects).map(({ text }) => text);
  const named = texts.length > MAX_NAMED_SUBJECTS
    ? [...texts.slice(0, MAX_NAMED_SUBJECTS), "…"]
    : texts;
  const subject = named.length > 0 ? ` [${named.join("; ")}]` : "";
  return `entry ${idOf(entry)}, ${part}the ${NOUNS[kind]}${task} in "${scenario}"${subject}`;
}

/** Returns one line for each piece of work, with its hosts. */
export function describeEntries(entries: OpenEntries): string[] {
  const all = [...entries].flatMap(([sid, own]) => own.map((entry) => ({ sid, entry })));
  return [...Map.groupBy(all, ({ entry }) => idOf(entry) + entry.scenario).values()].flatMap(
    (group) => {
      const hosts = listedNames([...new Set(group.map(({ sid }) => sid))]);
      return group[0] ? `${describeEntry(group[0].entry)}, on ${hosts}` : [];
    },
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
  return `No open journal entry has the ID or host "${wrong}": "soulctl journal list" shows the entries`;
}
