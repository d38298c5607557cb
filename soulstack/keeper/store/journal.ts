// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the journal of each incarnation and pushed destiny, in the table `pending_tasks`. @module */

import type { JournalEntry, OpenEntries } from "../../destiny/plan/journal_entry.ts";
import type { Queries } from "./database.ts";
import { jsonb } from "./records.ts";

export type JournalRow = { run: string; sid: string; tasks: JournalEntry[] };

/** Returns what the runs that have ended left open. */
export async function readJournal(
  sql: Queries,
  service: string,
  incarnation: string | null,
): Promise<JournalRow[]> {
  return await sql<JournalRow[]>`
    select run, sid, tasks from pending_tasks
    where service = ${service} and incarnation is not distinct from ${incarnation}
      and not exists (select from runs where apply_id = run and status = 'applying')
    order by run, sid`;
}

export function entriesOf(rows: readonly JournalRow[]): OpenEntries {
  const bySid = [...Map.groupBy(rows, ({ sid }) => sid)];
  return new Map(bySid.map(([sid, own]) => [sid, own.flatMap(({ tasks }) => tasks)]));
}

/** Replaces the journal entries of some hosts, including those that the run has inherited. */
export async function storeJournal(
  sql: Queries,
  run: string,
  changes: OpenEntries,
): Promise<void> {
  if (changes.size === 0) return;
  await sql`
    delete from pending_tasks using runs
    where apply_id = ${run} and sid = any(${[...changes.keys()]})
      and (run = apply_id or options -> 'inheritsFrom' ? run)`;
  const rows = [...changes].flatMap(([sid, tasks]) => tasks.length > 0 ? { sid, tasks } : []);
  if (rows.length === 0) return;
  await sql`
    insert into pending_tasks (run, sid, incarnation, service, tasks)
    select apply_id, sid, incarnation, service, tasks
    from runs, jsonb_to_recordset(${jsonb(sql, rows)}) as given(sid text, tasks jsonb)
    where apply_id = ${run}`;
}
