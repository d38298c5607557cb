// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations that list, show and cancel runs. Runs are kept after their incarnation (service
 * instance) is deleted, so that a destroy run can be followed to its end.
 *
 * @module
 */

import * as z from "zod";
import { cancelRun } from "../incarnations/operate.ts";
import { openOutput } from "../ledger/task_output.ts";
import { driftOfRun } from "../runs/drift_report.ts";
import { DRIFT_RESULTS } from "../store/incarnations.ts";
import {
  APPLY_ID,
  MASKED_VALUES,
  MAYBE_TEXT,
  NAME,
  SID,
  TEXT,
  TEXTS,
  TIME,
  VALUES,
} from "./fields.ts";
import { type Call, found, operation } from "./operation.ts";
import {
  contains,
  directionOf,
  filters,
  pageOf,
  PAGING,
  readPage,
  SEARCH,
  SORT_DIRECTION,
} from "./page.ts";
import { GRID, GRID_CURSOR, readGrid } from "./run_grid.ts";
import { listByTask, TASK_GROUPS } from "./task_groups.ts";

export const RUN = z.object({
  apply_id: TEXT,
  kind: TEXT,
  incarnation: MAYBE_TEXT,
  service: TEXT,
  scenario: TEXT,
  ref: TEXT,
  commit: TEXT,
  dry_run: z.boolean(),
  input: MASKED_VALUES,
  selection: VALUES.nullable().describe("The limit and the tags that the operator gave."),
  is_partial: z.boolean().describe("Hosts or tasks were left out, so the state was not changed."),
  can_apply: z.boolean().describe("The run is a saved dry run, and no other run has followed it."),
  drift_summary: z.record(TEXT, z.int()).nullable().describe(
    "Of a finished drift check: the number of clean, drifted, unsupported and failed hosts.",
  ),
  status: z.enum(["applying", "success", "failed", "partial_failed", "cancelled"]),
  waiting: MAYBE_TEXT.describe("The reason why the run is waiting."),
  error: MAYBE_TEXT,
  started_by_aid: MAYBE_TEXT,
  started_at: TIME,
  finished_at: TIME.nullable(),
});

export const RUN_HOSTS = z.array(
  z.object({
    sid: TEXT,
    status: TEXT,
    passage: z.int().nullable(),
    attempt: z.int().nullable(),
    error_summary: MAYBE_TEXT,
    failed_plan_index: z.int().nullable(),
    cancel_requested: z.boolean(),
  }),
);

export const TASK = z.object({
  plan_index: z.int(),
  sid: TEXT,
  name: TEXT,
  module: TEXT,
  place: TEXT,
  status: z.enum(["ok", "changed", "failed", "timed_out", "skipped", "unknown"]),
  attempts: z.int(),
  notes: TEXTS,
  diff: TEXT,
  error_code: MAYBE_TEXT,
  error: MAYBE_TEXT,
});

export const TASK_WITH_OUTPUT = TASK.extend({
  no_log: z.boolean(),
  output: z.object({
    stdout: TEXT,
    stderr: TEXT,
    truncated: z.boolean().describe("The command printed more than this."),
    omitted: z.enum(["secret", "register", "limit"]).nullable().describe(
      "The command received a secret, its stdout is a result for other tasks, or the run has stored too much output.",
    ),
  }).nullable().optional().describe("Only with with_output. Null if no command printed anything."),
});

export const TASK_FILTERS = {
  sid: SID.optional(),
  status: TASK.shape.status.optional(),
  plan_index: z.int32().min(0).optional().describe("The position among the results of a host."),
  with_notes: z.boolean().default(false).describe("Only results with notes, such as warnings."),
  with_output: z.boolean().default(false).describe("Adds the last lines that commands printed."),
  ...PAGING,
};

const ONE = { name: NAME, apply_id: APPLY_ID };
const FILTERS = {
  status: RUN.shape.status.optional(),
  kind: z.enum(["scenario", "destroy", "drift", "upgrade"]).optional(),
  drift: z.enum(DRIFT_RESULTS).optional().describe("Only the drift checks with this result."),
  started_after: TIME.optional(),
};
const ALL_FILTERS = z.object({
  ...FILTERS,
  incarnation: NAME.optional(),
  service: NAME.optional(),
  q: SEARCH.optional(),
  started_before: TIME.optional(),
});
const ORDER = z.object({
  sort: z.enum(["started_at", "finished_at", "status", "incarnation", "service", "scenario"]),
  sort_dir: SORT_DIRECTION,
}).partial();
const COUNTS = z.record(z.enum([...RUN.shape.status.options, "total"]), z.int());

type Reader = Pick<Call, "sql" | "grant">;

/** Identifies a run. Without an incarnation name, it identifies a push. */
export interface RunKey {
  readonly name?: string | undefined;
  readonly apply_id: string;
}

/** Returns the SQL condition for a row of `runs r`, with its row of `incarnations i` if any. */
export function coversRun(sql: Call["sql"], grant: Call["grant"]) {
  return grant.covers({
    incarnation: sql`incarnation`,
    service: sql`r.service`,
    covens: sql`coalesce(former_covens, i.covens)`,
    traits: sql`coalesce(former_traits, i.traits)`,
  });
}

/**
 * Selects the incarnation runs or the pushes in the caller's scope. A push is in scope only if all
 * its hosts are.
 */
export function selectRuns({ sql, grant }: Reader, arePushes: boolean) {
  const inScope = arePushes
    ? sql`kind = 'push' and not exists (select 1 from run_hosts left join souls s using (sid)
      where run = apply_id and not ${grant.coversHost()})`
    : sql`incarnation is not null and ${coversRun(sql, grant)}`;
  return sql`select apply_id, kind, incarnation, r.service, scenario, r.ref, r.commit, input,
    is_dry as dry_run, r.status, waiting, error, started_by as started_by_aid, started_at,
    finished_at, options -> 'selection' as selection, is_partial,
    coalesce(is_dry and r.status = 'success' and sealed_order is not null and former_covens is null
      and options -> 'checkedAfter' = coalesce(to_jsonb(i.last_run), 'null'), false) as can_apply,
    case when kind = 'drift' then result end as drift_summary,
    array(select sid from run_hosts where run = apply_id and ${arePushes} order by sid)
      as inventory_sids from runs r
    left join incarnations i on i.name = incarnation
    where ${inScope}`;
}

export async function getRun(call: Reader, { name, apply_id }: RunKey) {
  const rows = await call.sql`${selectRuns(call, name === undefined)}
    and ${filters(call.sql, { apply_id, incarnation: name })}`;
  return found(rows, "run", apply_id);
}

export async function getRunWithHosts(call: Call, key: RunKey) {
  return {
    ...await getRun(call, key),
    hosts: await call.sql`select h.*, cancel_requested from run_hosts h join runs on apply_id = run
      where run = ${key.apply_id} order by sid`,
  };
}

export async function listTasks(
  call: Call,
  input: RunKey & z.output<z.ZodObject<typeof TASK_FILTERS>>,
) {
  const [{ sql }, { apply_id: run, sid, status, plan_index }] = [call, input];
  await getRun(call, input);
  const page = await readPage(
    sql,
    input,
    sql`select sid, plan_index, name, module, place, status, attempts, notes, diff, error_code, error,
        no_log, case when ${input.with_output} then sealed_output end as sealed
      from task_results where ${filters(sql, { run, sid, status, plan_index })}
      and (cardinality(notes) > 0 or not ${input.with_notes}) order by plan_index, sid`,
  );
  if (!input.with_output) return page;
  const items = page.items.map((row) => ({
    ...row,
    output: openOutput(
      call.fleet.seal,
      { run, sid: row.sid, plan_index: row.plan_index },
      row.sealed,
    ),
  }));
  return { ...page, items };
}

export async function cancel(call: Call, key: RunKey): Promise<RunKey> {
  await getRun(call, key);
  await cancelRun(call.fleet, call.actor, key.apply_id);
  return key;
}

function selectFiltered(
  call: Call,
  input: z.output<typeof ALL_FILTERS> & z.output<typeof ORDER>,
) {
  const { status, kind, service, incarnation, started_after, started_before, q = "" } = input;
  const { sort = "started_at", sort_dir = "desc" } = input;
  return call.sql`${selectRuns(call, false)}
    and ${filters(call.sql, { "r.status": status, "r.service": service, incarnation, kind })}
    and (${!input.drift} or kind = 'drift' and result is not null
      and ${input.drift ?? ""} = ${driftOfRun(call.sql)})
    and started_at >= ${started_after ?? "-infinity"}::text::timestamptz
    and started_at <= ${started_before ?? "infinity"}::text::timestamptz
    and (${contains(call.sql, ["incarnation", "scenario", "r.service", "started_by"], q)}
      or kind = 'drift' and ${"drift check".startsWith(q.toLowerCase())})
    order by ${call.sql(`r.${sort}`)} ${directionOf(call.sql, sort_dir)}, apply_id`;
}

export const RUN_OPERATIONS = [
  operation({
    route: "GET /runs",
    right: "incarnation.history",
    name: "run.list",
    summary: "List the runs of all incarnations (service instances), newest first",
    input: { ...ALL_FILTERS.shape, ...ORDER.shape, ...PAGING },
    reply: pageOf(RUN),
    run: (call, input) => readPage(call.sql, input, selectFiltered(call, input)),
  }),
  operation({
    route: "GET /runs/stats",
    right: "incarnation.history",
    name: "run.stats",
    summary: "Count runs by their status",
    input: ALL_FILTERS.shape,
    reply: z.object({
      ...Object.fromEntries(RUN.shape.status.options.map((status) => [status, z.int()])),
      all: COUNTS,
      last_24h: COUNTS,
    }),
    async run(call, input) {
      const rows = await call.sql`select status, count(*)::int as ever,
          count(*) filter (where started_at > now() - interval '24 hours')::int as recent
        from (${selectFiltered(call, input)}) as listed group by status`;
      const countsOf = (column: string) => ({
        ...Object.fromEntries(RUN.shape.status.options.map((status) => [status, 0])),
        ...Object.fromEntries(rows.map((row) => [row.status, row[column]])),
        total: rows.reduce((sum, row) => sum + row[column], 0),
      });
      return { ...countsOf("ever"), all: countsOf("ever"), last_24h: countsOf("recent") };
    },
  }),
  operation({
    route: "GET /incarnations/{name}/runs",
    right: "incarnation.history",
    name: "incarnation.runs",
    summary: "List the runs of an incarnation (service instance), newest first",
    input: { name: NAME, ...FILTERS, ...PAGING },
    reply: pageOf(RUN),
    async run(call, { name, ...input }) {
      const known = await call.sql`select 1 from incarnations i
        where name = ${name} and ${call.grant.coversIncarnation()}`;
      const page = await readPage(
        call.sql,
        input,
        selectFiltered(call, { ...input, incarnation: name }),
      );
      if (page.total === 0) found(known, "incarnation", name);
      return page;
    },
  }),
  operation({
    route: "GET /incarnations/{name}/runs/{apply_id}",
    right: "incarnation.history",
    name: "run.get",
    summary: "Show a run of a scenario, its hosts, and what it waits for",
    input: ONE,
    reply: RUN.extend({ hosts: RUN_HOSTS }),
    run: getRunWithHosts,
  }),
  operation({
    route: "GET /incarnations/{name}/runs/{apply_id}/tasks",
    right: "incarnation.history",
    name: "run.tasks",
    summary: "List the result of each task of a run on each host",
    input: { ...ONE, ...TASK_FILTERS, limit: PAGING.limit.unwrap().optional() },
    reply: pageOf(TASK_WITH_OUTPUT).extend({ tasks: TASK_GROUPS }),
    async run(call, { limit, ...input }) {
      const page = await listTasks(call, { ...input, limit: PAGING.limit.parse(limit) });
      const isWhole = limit === undefined && call.actor.source === "api";
      return { ...page, tasks: isWhole ? await listByTask(call.sql, input.apply_id) : [] };
    },
  }),
  operation({
    route: "GET /incarnations/{name}/runs/{apply_id}/grid",
    right: "incarnation.history",
    name: "run.grid",
    summary: "List the statuses of a run's tasks on all hosts compactly, in order of completion",
    input: { ...ONE, after: GRID_CURSOR },
    reply: GRID.extend(RUN.pick({ status: true, waiting: true }).shape),
    async run(call, { after, ...key }) {
      // Read the status before the results: once the status is final, all results are stored.
      const { status, waiting } = await getRun(call, key);
      return { status, waiting, ...await readGrid(call.sql, key.apply_id, after) };
    },
  }),
  operation({
    route: "POST /incarnations/{name}/runs/{apply_id}/cancel",
    right: "incarnation.run",
    name: "run.cancel",
    summary: "Cancel a run",
    input: ONE,
    status: 202,
    reply: z.object({ apply_id: TEXT }),
    run: cancel,
  }),
];
