// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evaluates the task results of a drift check, and records them in the incarnation. @module */

import type postgres from "postgres";
import type { TaskResult } from "../ledger/ledger.ts";
import { writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { type DriftResult, FREE, releaseIncarnation } from "../store/incarnations.ts";
import { jsonb } from "../store/records.ts";
import type { RunHost, RunRow } from "../store/runs.ts";

type Drift = "clean" | "drifted" | "unsupported" | "failed";
type Task =
  & Pick<TaskResult, "sid" | "plan_index" | "name" | "module" | "status" | "diff" | "error">
  & { notes: string[] };

export interface DriftReport {
  readonly apply_id: string;
  readonly checked_at: Date;
  /** Lists only the tasks that are not known to be in the desired state. */
  readonly hosts: { sid: string; status: Drift; error: string | null; tasks: Task[] }[];
  readonly summary: Record<Drift, number>;
}

export async function readDriftReport(sql: Queries, run: string): Promise<DriftReport> {
  const results = await sql<Task[]>`
    select sid, plan_index, name, module, status, notes, diff, error from task_results
    where run = ${run} and status not in ('ok', 'skipped') order by plan_index`;
  const rows = await sql<Pick<RunHost, "sid" | "error_summary">[]>`
    select sid, error_summary from run_hosts where run = ${run} order by sid`;
  const [bySid, errors] = [
    Map.groupBy(results, ({ sid }) => sid),
    new Map(rows.map((row) => [row.sid, row.error_summary])),
  ];
  const summary = { clean: 0, drifted: 0, unsupported: 0, failed: 0 };
  const hosts = [...new Set([...errors.keys(), ...bySid.keys()])].map((sid) => {
    const [tasks, error] = [bySid.get(sid) ?? [], errors.get(sid) ?? null];
    const has = (status: string) => tasks.some((task) => task.status === status);
    const status: Drift = has("changed")
      ? "drifted"
      : error !== null
      ? "failed"
      : tasks.length > 0
      ? "unsupported"
      : "clean";
    summary[status]++;
    return { sid, status, error, tasks };
  });
  return { apply_id: run, checked_at: new Date(), hosts, summary };
}

/** Records that a drift check could not be made. Drift that is already known stays. */
export async function markUnchecked(sql: Queries, incarnation: string): Promise<void> {
  await sql`update incarnations set drift_check = 'unchecked' where name = ${incarnation}`;
}

/** Returns the SQL for the `DriftResult` of a row of `runs r` that is an ended drift check. */
export function driftOfRun(sql: Queries): postgres.Fragment {
  return sql`case when r.result ->> 'drifted' <> '0' then 'drifted'
    when r.status = 'success' and r.result ->> 'unsupported' = '0' then 'clean' else 'unchecked' end`;
}

/** Records that an incarnation has nothing to check: its service has no scenario `converge`. */
export async function markUncheckable(sql: Queries, incarnation: string): Promise<void> {
  await sql`update incarnations set drift_check = null where name = ${incarnation}`;
}

/** Stores the result in the incarnation, unless another run has used it since the check began. */
export async function recordDrift(
  sql: Queries,
  { apply_id, incarnation, started_by, options: { drift, hasOtherInput } }: RunRow,
  hasSucceeded: boolean,
): Promise<void> {
  const { summary, hosts } = await readDriftReport(sql, apply_id);
  await sql`update runs set result = ${jsonb(sql, summary)} where apply_id = ${apply_id}`;
  const isClean = hasSucceeded && !hasOtherInput && summary.clean === hosts.length;
  const result: DriftResult = summary.drifted > 0 ? "drifted" : isClean ? "clean" : "unchecked";
  const [row] = await sql`
    update incarnations set drift_check = ${result}, drift = case ${result}::text
      when 'drifted' then ${jsonb(sql, { apply_id, summary })} when 'unchecked' then drift end,
      checked_hosts = array(select sid from run_hosts where run = ${apply_id} order by sid)
    where name = ${incarnation} and last_run is not distinct from ${drift?.lastRun ?? null}
    returning name, status, drift`;
  if (FREE.includes(row?.status) && (row?.drift !== null || row.status !== "ready")) {
    await releaseIncarnation(sql, row?.name);
  }
  const actor = { aid: started_by, source: drift?.source ?? "keeper_internal" };
  await writeAudit(
    sql,
    actor,
    "incarnation.drift_checked",
    { incarnation, summary, result },
    apply_id,
  );
}
