// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the journal of each incarnation and pushed destiny, in the table `pending_tasks`. @module */

import type { JournalEntry, OpenEntries } from "../../destiny/plan/journal_entry.ts";
import {
  type ListedEntry,
  listedEntryOf,
  selectToClose,
} from "../../destiny/plan/journal_listing.ts";
import { problem } from "../problem.ts";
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

/** Reserves the journal of a destiny on some hosts, in the transaction that stores a push. */
export async function lockPushJournal(
  sql: Queries,
  destiny: string,
  sids: readonly string[],
): Promise<void> {
  await sql`select pg_advisory_xact_lock(hashtextextended(${`push ${destiny}`}, 0))`;
  // A push also holds the entries of the hosts that its limit leaves out.
  const [other] = await sql`
    select run, sid from runs
    join (select run, sid from run_hosts union all select run, sid from pending_tasks) as held
      on run = apply_id
    where runs.status = 'applying' and kind = 'push' and not is_dry and service = ${destiny}
      and sid = any(${[...sids]})
    limit 1`;
  if (other === undefined) return;
  throw problem(
    "conflict",
    `Push ${other.run} is still applying "${destiny}" to ${other.sid}: try again when it has ended`,
  );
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

/** Closes entries of one host, and returns them. The caller ensures that no run holds the journal. */
export async function closeEntries(
  sql: Queries,
  service: string,
  incarnation: string | null,
  sid: string,
  ids: readonly string[] | undefined,
): Promise<ListedEntry[]> {
  const rows = (await readJournal(sql, service, incarnation)).filter((row) => row.sid === sid);
  const closed = selectToClose(sid, rows.flatMap(({ tasks }) => tasks), ids);
  if (typeof closed === "string") throw problem("validation-failed", closed);
  for (const { run, tasks } of rows) {
    const open = tasks.filter((entry) => !closed.has(entry));
    await (open.length > 0
      ? sql`update pending_tasks set tasks = ${
        jsonb(sql, open)
      } where run = ${run} and sid = ${sid}`
      : sql`delete from pending_tasks where run = ${run} and sid = ${sid}`);
  }
  return [...closed].map((entry) => listedEntryOf(sid, entry));
}
