// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the triggered tasks that runs have not finished, by incarnation or pushed destiny. @module */

import type { PendingTask, PendingTasks } from "../../destiny/plan/pending.ts";
import type { Queries } from "./database.ts";
import { jsonb } from "./records.ts";

export type PendingRow = { run: string; sid: string; tasks: PendingTask[] };

/** Returns what the runs that have ended left pending. */
export async function readPendingTasks(
  sql: Queries,
  service: string,
  incarnation: string | null,
): Promise<PendingRow[]> {
  return await sql<PendingRow[]>`
    select run, sid, tasks from pending_tasks
    where service = ${service} and incarnation is not distinct from ${incarnation}
      and not exists (select from runs where apply_id = run and status = 'applying')
    order by run, sid`;
}

/** Replaces the pending tasks of some hosts, including those that the run has inherited. */
export async function storePendingTasks(
  sql: Queries,
  run: string,
  changes: PendingTasks,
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
