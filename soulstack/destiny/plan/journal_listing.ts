// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists journal entries for operators, and selects those that they close on one host. @module */

import {
  idOf,
  isUnfinished,
  type JournalEntry,
  parseSelectors,
  type WorkKind,
} from "./journal_entry.ts";

/** One entry on one host, as the API and `soulctl` show it. */
export type ListedEntry = {
  readonly id: string;
  readonly sid: string;
  readonly kind: WorkKind;
  readonly status: NonNullable<JournalEntry["status"]>;
  readonly host_unfinished: boolean;
  readonly scenario: string;
  readonly task: string;
  readonly subjects: readonly string[];
};

export function listedEntryOf(sid: string, entry: JournalEntry): ListedEntry {
  const { kind = "onchanges", status = "begun", scenario, name, within, subjects = [] } = entry;
  return {
    id: idOf(entry),
    sid,
    kind,
    status,
    host_unfinished: isUnfinished(entry),
    scenario,
    task: within ? `${name} (${within})` : name,
    subjects: (entry.conditional ?? subjects).map(({ text }) => text),
  };
}

/**
 * Returns the entries of a host that have one of the IDs, or all of them without `ids`. Returns a
 * message if the host or an ID has no entry.
 */
export function selectToClose<T extends JournalEntry>(
  sid: string,
  own: readonly T[],
  ids: readonly string[] | undefined,
): Set<T> | string {
  const known = new Set(own.map(idOf));
  const wanted = ids ? parseSelectors(ids) : known;
  const [wrong] = wanted.difference(known);
  if (own.length > 0 && wrong === undefined) return new Set(own.filter((e) => wanted.has(idOf(e))));
  const entry = wrong === undefined ? "entry" : `entry "${wrong}"`;
  return `The journal has no open ${entry} for host "${sid}": "soulctl journal list" shows the entries`;
}
