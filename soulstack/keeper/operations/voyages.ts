// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations for voyages: batch jobs that run one action on many hosts or incarnations. The
 * permission depends on the kind of the action, so each operation checks it itself.
 *
 * @module
 */

import * as z from "zod";
import { CHANNELS } from "../cluster/channels.ts";
import { problem } from "../problem.ts";
import { writeAudit } from "../store/audit.ts";
import { DRIFT_RESULTS } from "../store/incarnations.ts";
import { checkAction, pinAction } from "../voyages/actions.ts";
import { batchSizeOf, insertVoyage } from "../voyages/create.ts";
import { MAX_TARGETS, targetsHosts } from "../voyages/recipe.ts";
import { coversVoyage, resolveTargets } from "../voyages/targets.ts";
import { ERRAND_OUTPUT } from "./errands.ts";
import { APPLY_ID, oneOrMany, TEXT, TIME, VALUES } from "./fields.ts";
import { type Call, found, operation } from "./operation.ts";
import { filters, pageOf, PAGING, readPage } from "./page.ts";
import { ALIASES, KIND, RECIPE, resolveAliases, toRecipe } from "./recipe.ts";

const STATUS = z.enum([
  "scheduled",
  "pending",
  "running",
  "succeeded",
  "failed",
  "partial_failed",
  "cancelled",
]);
const DRIFT = z.enum(DRIFT_RESULTS);
const COUNT = z.int();

export const VOYAGE = z.object({
  voyage_id: TEXT,
  cadence_id: TEXT.optional(),
  ...RECIPE.shape,
  dry_run: z.boolean().default(false),
  status: STATUS,
  drift: DRIFT.optional().describe(
    "Of an ended drift check: drifted if any target is, else unchecked if any is.",
  ),
  scope_size: COUNT,
  batch_size: COUNT,
  total_batches: COUNT,
  current_batch_index: COUNT,
  fail_threshold: COUNT.optional(),
  attempt: COUNT.describe("How often a Keeper instance has taken the voyage."),
  summary: z.object({
    total: COUNT,
    succeeded: COUNT,
    failed: COUNT,
    cancelled: COUNT,
    skipped: COUNT,
  }),
  started_by_aid: TEXT,
  schedule_at: TIME.optional(),
  created_at: TIME,
  started_at: TIME.optional(),
  finished_at: TIME.optional(),
});
export const VOYAGE_FILTERS = { status: oneOrMany(STATUS), ...PAGING };

const TARGET = z.object({
  target_id: TEXT,
  target_kind: z.enum(["sid", "incarnation"]),
  batch_index: COUNT,
  status: z.enum(["pending", "running", "succeeded", "failed", "cancelled", "skipped"]),
  apply_id: TEXT.optional(),
  errand_id: TEXT.optional(),
  message: TEXT.optional(),
  drift: DRIFT.optional().describe("The result of a drift check."),
  drifted: z.boolean().optional().describe("Whether a drift check found drift."),
  finished_at: TIME.optional(),
  ...ERRAND_OUTPUT.shape,
});
const REQUEST = {
  ...RECIPE.shape,
  ...ALIASES.shape,
  input: VALUES.default({}),
  schedule_at: TIME.optional(),
};
const MAX_WITH_OUTPUT = 100;

/** Flattens the recipe of a row into it, and leaves out its empty columns. */
export function flatten({ recipe, ...row }: Record<string, unknown>): Record<string, unknown> {
  return {
    ...recipe as object,
    ...Object.fromEntries(Object.entries(row).filter(([, value]) => value !== null)),
  };
}

/** Selects the drift result of the voyage `v`. */
export function voyageDrift(sql: Call["sql"]) {
  return sql`(select drift from voyage_targets where voyage = v.voyage_id and v.finished_at is not null
    order by array_position('{drifted,unchecked,clean}', drift) limit 1)`;
}

function selectVoyages({ sql, caller }: Call, action: "read" | "cancel" = "read") {
  const count = (status: string) => sql`count(*) filter (where status = ${status})`;
  return sql`select *, started_by as started_by_aid, ${voyageDrift(sql)} as drift,
      (scope_size + batch_size - 1) / batch_size as total_batches,
      (select coalesce(min(position), scope_size - 1) / batch_size from voyage_targets
        where voyage = voyage_id and status in ('pending', 'running')) as current_batch_index,
      (select jsonb_build_object('total', count(*), 'succeeded', ${count("succeeded")},
          'failed', ${count("failed")}, 'cancelled', ${count("cancelled")},
          'skipped', ${count("skipped")})
        from voyage_targets where voyage = voyage_id) as summary
    from voyages v where ${coversVoyage(sql, caller, action)}`;
}

async function getVoyage(call: Call, id: string, action?: "cancel") {
  return found(
    await call.sql`${selectVoyages(call, action)} and voyage_id = ${id}`,
    "batch job",
    id,
  );
}

export async function listVoyages(
  call: Call,
  input: z.output<z.ZodObject<typeof VOYAGE_FILTERS>> & {
    kind?: string | undefined;
    cadence_id?: string;
  },
) {
  const [{ sql }, { status, kind, cadence_id }] = [call, input];
  const page = await readPage(
    sql,
    input,
    sql`${selectVoyages(call)} and ${filters(sql, { status, cadence_id })}
      and (${!kind} or recipe ->> 'kind' = ${kind ?? ""}) order by created_at desc, voyage_id`,
  );
  return { ...page, items: page.items.map(flatten) };
}

export const VOYAGE_OPERATIONS = [
  operation({
    route: "POST /voyages",
    right: null,
    name: "voyage.start",
    summary:
      "Start a batch job: a command or destiny on many hosts, or a scenario or drift check on many incarnations",
    input: REQUEST,
    status: 202,
    reply: z.object({
      voyage_id: TEXT,
      kind: KIND,
      scope_size: COUNT,
      status: STATUS,
      location: TEXT,
    }),
    async run({ sql: database, fleet, caller, actor }, { input, schedule_at, ...fields }) {
      const recipe = toRecipe(resolveAliases(fields));
      const targets = await resolveTargets(database, caller.aid, recipe);
      const action = await pinAction(fleet, recipe, input);
      await checkAction(fleet, actor, action, targets);
      const voyage_id = await database.begin((sql) =>
        insertVoyage(sql, fleet.seal, actor, { ...action, targets, scheduleAt: schedule_at })
      );
      fleet.signals.send(CHANNELS.voyages, "");
      return {
        voyage_id,
        kind: recipe.kind,
        scope_size: targets.length,
        status: schedule_at ? "scheduled" : "pending",
        location: `/v1/voyages/${voyage_id}`,
      };
    },
  }),
  operation({
    route: "POST /voyages/preview",
    right: null,
    name: "voyage.preview",
    summary: "Count the targets and batches of a batch job without starting it",
    input: REQUEST,
    reply: z.object({
      kind: KIND,
      scope_size: COUNT,
      total_batches: COUNT,
      batch_mode: TEXT,
      effective_batch_size: COUNT,
    }),
    async run({ sql, caller }, fields) {
      const recipe = toRecipe(resolveAliases(fields));
      const { length } = await resolveTargets(sql, caller.aid, recipe);
      const size = batchSizeOf(recipe, length);
      return {
        kind: recipe.kind,
        scope_size: length,
        total_batches: Math.ceil(length / size),
        batch_mode: fields.batch_mode ?? "barrier",
        effective_batch_size: size,
      };
    },
  }),
  operation({
    route: "GET /voyages",
    right: null,
    name: "voyage.list",
    summary: "List batch jobs, newest first",
    input: { kind: KIND.optional(), ...VOYAGE_FILTERS },
    reply: pageOf(VOYAGE),
    run: listVoyages,
  }),
  operation({
    route: "GET /voyages/{voyage_id}",
    right: null,
    name: "voyage.get",
    summary: "Show the progress of a batch job",
    input: { voyage_id: APPLY_ID },
    reply: VOYAGE,
    run: async (call, { voyage_id }) => flatten(await getVoyage(call, voyage_id)),
  }),
  operation({
    route: "GET /voyages/{voyage_id}/targets",
    right: null,
    name: "voyage.targets",
    summary: "List the result of a batch job for each host or incarnation",
    input: {
      voyage_id: APPLY_ID,
      with_output: z.boolean().default(false).describe(
        `Adds the output of commands, and returns at most ${MAX_WITH_OUTPUT} targets.`,
      ),
      offset: PAGING.offset,
      limit: z.int().min(1).max(MAX_TARGETS).default(MAX_TARGETS),
    },
    reply: z.object({ voyage_id: TEXT, targets: z.array(TARGET), total: COUNT }),
    async run(call, { voyage_id, with_output, offset, limit }) {
      const { recipe: { kind }, batch_size, scope_size } = await getVoyage(call, voyage_id);
      const rows = await call.sql`
        select t.*, position / ${batch_size}::int as batch_index,
          (select result from runs where apply_id = run and kind = 'errand' and ${with_output}),
          (select result ->> 'drifted' <> '0' from runs where apply_id = run and kind = 'drift')
            as drifted
        from voyage_targets t where voyage = ${voyage_id} and position >= ${offset}
        order by position limit ${with_output ? Math.min(limit, MAX_WITH_OUTPUT) : limit}`;
      const targets = rows.map(({ result, run, ...row }) => ({
        ...result,
        ...flatten({ ...row, [kind === "command" ? "errand_id" : "apply_id"]: run }),
        target_kind: targetsHosts(kind) ? "sid" : "incarnation",
      }));
      return { voyage_id, targets, total: scope_size };
    },
  }),
  operation({
    route: "DELETE /voyages/{voyage_id}",
    right: null,
    name: "voyage.cancel",
    summary: "Cancel a batch job and its active runs",
    input: { voyage_id: APPLY_ID },
    status: 202,
    reply: z.object({ voyage_id: TEXT, status: STATUS }),
    async run(call, { voyage_id }) {
      const { status } = await getVoyage(call, voyage_id, "cancel");
      await call.sql.begin(async (sql) => {
        const { count } = await sql`update voyages set cancel_requested = true
          where voyage_id = ${voyage_id} and finished_at is null`;
        if (count === 0) {
          throw problem("conflict", `Cannot cancel batch job ${voyage_id}: it has ended`);
        }
        await writeAudit(sql, call.actor, "voyage.cancelled", { voyage_id }, voyage_id);
      });
      call.fleet.signals.send(CHANNELS.voyages, "");
      return { voyage_id, status };
    },
  }),
];
