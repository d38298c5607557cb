// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says why open journal entries keep a run from starting or from succeeding. @module */

import type { Finding } from "../finding.ts";
import type { Journal } from "./journal.ts";
import {
  describeEntries,
  describeEntry,
  type JournalEntry,
  type OpenEntries,
} from "./journal_entry.ts";
import { placeOfUnit, type Plan } from "./plan.ts";
import type { View } from "./view.ts";

const ADVICE =
  "repeat that run on these hosts, with the input and tags that select this work, or do the work manually and add --close-entries ID";
const MAX_FINDINGS = 20;

export function findingsAbout(
  entries: OpenEntries,
  { what }: Plan,
  start: string,
  advice = ADVICE,
): Finding[] {
  return describeEntries(entries).slice(0, MAX_FINDINGS).map((line) => ({
    ...placeOfUnit(what),
    severity: "error",
    code: "journal_open",
    message: `${start} the journal has the open ${line}: ${advice}`,
  }));
}

/** Explains why a run has stopped before a `serial` block. */
export function findingsAboutUnrepaired(
  entries: OpenEntries,
  plan: Plan,
  sids: readonly string[],
): Finding[] {
  return findingsAbout(
    new Map(sids.map((sid) => [sid, entries.get(sid) ?? []])),
    plan,
    "No other host was taken out of service, because",
    "first repeat the run with --limit and these hosts, or do the work manually and add --close-entries ID",
  );
}

/** Returns the reasons not to start a run that would stop a healthy host while another is down. */
export function listRefusals(view: View, journal: Journal): Finding[] {
  const [{ plan }, inherited] = [view, journal.listInherited()];
  if (plan.isDry) return [];
  const isSerial = ({ kind, isRemoved }: JournalEntry) => kind === "serial" && !isRemoved;
  const stuck = new Map([...journal.unmatched].map(([sid, own]) => [sid, own.filter(isSerial)]));
  for (const sid of plan.sids) {
    if (plan.groups.some(({ pacer }) => pacer && view.mayBeFor(pacer, sid))) stuck.delete(sid);
  }
  for (const work of inherited.filter(({ tracked }) => tracked.kind === "serial")) {
    const isLeftOut = work.leaves.values().some((leaf) =>
      plan.deselected.has(leaf) && journal.listDue(leaf, work.owner).includes(work)
    );
    if (isLeftOut) stuck.set(work.owner, work.inherited);
  }
  const findings = findingsAbout(stuck, plan, "No other host was taken out of service, because");
  const open = journal.list();
  const rollsOut = findings.length > 0 &&
    plan.groups.some(({ pacer }) =>
      pacer?.leaves.some((leaf) => !plan.deselected.has(leaf)) &&
      plan.sids.some((sid) => !open.get(sid)?.some(isSerial) && view.mayBeFor(pacer, sid))
    );
  return rollsOut ? findings : [];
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
