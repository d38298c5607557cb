// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says why open journal entries keep a run from starting or from succeeding. @module */

import type { Finding } from "../finding.ts";
import {
  describeEntries,
  describeEntry,
  type JournalEntry,
  marksHost,
  type OpenEntries,
} from "./journal_entry.ts";
import { placeOfUnit, type Plan } from "./plan.ts";

const MANUAL_ADVICE = 'or do the work manually and close the entry with "soulctl journal close"';
const MAX_FINDINGS = 20;

function findingsAbout(
  entries: OpenEntries,
  { what }: Plan,
  start: string,
  advice: string,
): Finding[] {
  return describeEntries(entries).slice(0, MAX_FINDINGS).map((line) => ({
    ...placeOfUnit(what),
    severity: "error",
    code: "journal_open",
    message: `${start}, because the journal has the open ${line}: ${advice}, ${MANUAL_ADVICE}`,
  }));
}

/** Explains why a run has not finished the work that it selected. */
export function findingsAboutSkipped(entries: OpenEntries, plan: Plan): Finding[] {
  return findingsAbout(
    entries,
    plan,
    "The run is incomplete",
    "conditions skip this work, so roll back or run with input that selects it",
  );
}

/** Explains why a rolling run has stopped before a healthy host. */
export function findingsAboutUnrepaired(
  entries: OpenEntries,
  plan: Plan,
  sids: readonly string[],
): Finding[] {
  const marks = new Map(sids.map((sid) => [sid, entries.get(sid)?.filter(marksHost) ?? []]));
  const areOfBatches = marks.values().every((own) => own.every(({ kind }) => kind !== "serial"));
  const tolerance = areOfBatches ? ", or run in batches with a higher --max-failures" : "";
  return findingsAbout(
    marks,
    plan,
    "No other host was taken out of service",
    `first repeat that run or roll it back, with --limit and these hosts${tolerance}`,
  );
}

/** A line about a journal entry among the results of a run. */
export interface EntryNote {
  readonly sid: string;
  readonly name: string;
  readonly note: string;
}

export function notesAbout(
  entries: Iterable<readonly [string, readonly JournalEntry[]]>,
  start: string,
): EntryNote[] {
  return [...entries].flatMap(([sid, own]) =>
    own.map((entry) => ({ sid, name: entry.name, note: `${start}: ${describeEntry(entry)}` }))
  );
}
