// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations for cadences: schedules that start voyages (batch jobs). A cadence acts with the
 * current permissions of the operator who last defined it.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import * as z from "zod";
import { REDACTED } from "../../../lib/base/redact.ts";
import { newUlid } from "../../../lib/base/ulid.ts";
import { problem } from "../problem.ts";
import { writeAudit } from "../store/audit.ts";
import { json } from "../store/database.ts";
import { maskedCopy } from "../store/incarnations.ts";
import { type Action, checkAction, pinAction } from "../voyages/actions.ts";
import type { Cadence } from "../voyages/cadences.ts";
import type { Recipe } from "../voyages/recipe.ts";
import { resolveTargets } from "../voyages/targets.ts";
import { checkTiming, nextDue, type Timing } from "../voyages/timing.ts";
import { APPLY_ID, MASKED, TEXT, TIME, VALUES } from "./fields.ts";
import { type Call, found, inserted, operation } from "./operation.ts";
import { pageOf, PAGING, readPage } from "./page.ts";
import { ALIASES, KIND, RECIPE, resolveAliases, toRecipe } from "./recipe.ts";
import { flatten, listVoyages, VOYAGE, VOYAGE_FILTERS, voyageDrift } from "./voyages.ts";

const SETTINGS = z.object({
  name: TEXT.trim().min(1).max(200),
  schedule_kind: z.enum(["interval", "cron"]),
  interval_seconds: z.int32().min(30).optional(),
  cron_expr: TEXT.trim().optional().describe('Five fields, such as "0 2 * * sat".'),
  time_zone: TEXT.trim().max(64).optional().describe("Of cron_expr; default UTC."),
  overlap_policy: z.enum(["skip", "queue", "parallel"]).optional().describe(
    "What happens while the previous voyage is running; default skip.",
  ),
  enabled: z.boolean().optional(),
});
const CADENCE = z.object({
  cadence_id: TEXT,
  ...SETTINGS.required({ overlap_policy: true, enabled: true }).shape,
  ...RECIPE.shape,
  next_run_at: TIME,
  last_run_at: TIME.optional(),
  last_status: VOYAGE.shape.status.optional().describe("Of the newest voyage."),
  last_drift: VOYAGE.shape.drift.describe("The drift result of the newest voyage."),
  last_error: TEXT.optional().describe("Why the last due time started no voyage."),
  last_skipped: z.boolean().describe("The previous voyage was running at the last due time."),
  input: MASKED.optional().describe(
    "Secrets are masked. Absent for a command, and if the targets may have several services.",
  ),
  run_as_aid: TEXT,
  created_by_aid: TEXT,
  created_at: TIME,
  updated_at: TIME,
  location: TEXT,
});
const ID = { cadence_id: TEXT.max(200).describe("The ID or the name of the cadence.") };
const CHANGEABLE = RECIPE.omit({ kind: true }).partial().extend({
  batch: RECIPE.shape.batch.nullable(),
  max_failures: RECIPE.shape.max_failures.nullable(),
  tags: RECIPE.shape.tags.nullable(),
  skip_tags: RECIPE.shape.skip_tags.nullable(),
});

function selectCadences({ sql }: Call) {
  return sql`select *, now(), run_as as run_as_aid, created_by as created_by_aid,
      '/v1/cadences/' || cadence_id as location,
      (select status from voyages where cadence_id = c.cadence_id
        order by created_at desc limit 1) as last_status,
      (select ${voyageDrift(sql)} from voyages v where cadence_id = c.cadence_id
        order by created_at desc limit 1) as last_drift
    from cadences c`;
}

async function getCadence(call: Call, key: string): Promise<Cadence> {
  const id = APPLY_ID.safeParse(key).data ?? "";
  const rows = await call.sql<Cadence[]>`${selectCadences(call)}
    where cadence_id = ${id} or name = ${key} order by cadence_id = ${id} desc`;
  return found(rows, "cadence", key);
}

async function showCadence(call: Call, key: string): Promise<object> {
  const cadence = await getCadence(call, key);
  // A schedule of 0.6.0 or earlier has no masked copy, even of an empty input.
  const isEmpty = () => Object.keys(openInput(call, cadence)).length === 0;
  return flatten({ ...cadence, input: cadence.input ?? (isEmpty() ? {} : null) });
}

function openInput({ fleet }: Call, { cadence_id, sealed_input }: Cadence): Action["input"] {
  return fleet.seal.openJson(`${cadence_id} input`, sealed_input);
}

/**
 * Checks that the caller may start the recipe now, and that it is valid. Returns the input as it
 * may be shown, which needs one definition of its secrets for all targets.
 */
async function checkRecipe(
  { sql, fleet, actor, caller }: Call,
  recipe: Recipe,
  input: Action["input"],
): Promise<Cadence["input"]> {
  const targets = await resolveTargets(sql, caller.aid, recipe);
  const secrets = await checkAction(fleet, actor, await pinAction(fleet, recipe, input), targets);
  if (Object.keys(input).length === 0) return {};
  const { service, incarnations } = recipe.target;
  const hasOneSource = recipe.kind === "push" || service || incarnations?.length === 1;
  return secrets && hasOneSource ? maskedCopy(input, secrets) : null;
}

function mergeTiming(
  before: Partial<Timing>,
  given: Partial<Record<keyof Timing, unknown>>,
): Timing {
  const { schedule_kind = before.schedule_kind } = given;
  const kept = schedule_kind === before.schedule_kind ? before : {};
  const timing = {
    schedule_kind,
    interval_seconds: given.interval_seconds ?? kept.interval_seconds ?? null,
    cron_expr: given.cron_expr ?? kept.cron_expr ?? null,
    time_zone: given.time_zone ?? before.time_zone ?? "UTC",
  } as Timing;
  checkTiming(timing);
  return timing;
}

/** Stores a change, unless another request has changed the cadence since it was read. */
async function update(
  call: Call,
  before: Cadence,
  columns: Record<string, unknown>,
  audited: object,
) {
  const { cadence_id, name } = before;
  await call.sql.begin(async (sql) => {
    const { count } = await sql`
      update cadences set ${sql(columns)}, revision = revision + 1, updated_at = now()
      where cadence_id = ${cadence_id} and run_as = ${before.run_as}
        and recipe = ${json(sql, before.recipe)} and sealed_input = ${before.sealed_input}`;
    if (count === 0) {
      throw problem("conflict", `Cadence "${name}" was changed by another request: try again`);
    }
    await writeAudit(
      sql,
      call.actor,
      "cadence.updated",
      { cadence_id, name, ...audited },
      cadence_id,
    );
  }).catch((error) => {
    if (error.constraint_name !== "cadences_name_key") throw error;
    inserted([], "cadence", String(columns.name));
  });
  return await showCadence(call, cadence_id);
}

/** A cadence that is enabled again does not make up for the due times of its pause. */
function switchTo(enabled: boolean, before: Cadence) {
  const isOverdue = enabled && !before.enabled && before.next_run_at <= before.now;
  return {
    enabled,
    // An upgrade leaves the reason of its pause here.
    ...!before.enabled && { last_error: null, last_skipped: false },
    ...isOverdue && { next_run_at: nextDue(before, before.next_run_at, before.now) },
  };
}

function switchOperation(action: "enable" | "disable", summary: string) {
  return operation({
    route: `POST /cadences/{cadence_id}/${action}`,
    right: `cadence.${action}`,
    summary,
    input: ID,
    reply: CADENCE,
    async run(call, { cadence_id }) {
      const [before, enabled] = [await getCadence(call, cadence_id), action === "enable"];
      return await update(call, before, switchTo(enabled, before), { enabled });
    },
  });
}

export const CADENCE_OPERATIONS = [
  operation({
    route: "POST /cadences",
    right: "cadence.create",
    summary:
      "Create a schedule for a command, destiny, scenario or drift check, with your permissions",
    input: { ...SETTINGS.shape, ...RECIPE.shape, ...ALIASES.shape, input: VALUES.default({}) },
    status: 201,
    reply: CADENCE,
    async run(call, { name, enabled = true, overlap_policy = "skip", input, ...fields }) {
      const [timing, recipe] = [mergeTiming({}, fields), toRecipe(resolveAliases(fields))];
      const shown = await checkRecipe(call, recipe, input);
      const settings = { cadence_id: newUlid(), name, enabled, overlap_policy, ...timing };
      const { cadence_id } = settings;
      await call.sql.begin(async (sql) => {
        const [{ now }] = await sql<[{ now: Date }]>`select now()`;
        const row = {
          ...settings,
          recipe: json(sql, recipe),
          input: shown && json(sql, shown),
          sealed_input: call.fleet.seal.closeJson(`${cadence_id} input`, input),
          next_run_at: nextDue(timing, now, now),
          run_as: call.caller.aid,
          created_by: call.caller.aid,
        };
        const rows = await sql`insert into cadences ${
          sql(row)
        } on conflict do nothing returning name`;
        inserted(rows, "cadence", name);
        await writeAudit(
          sql,
          call.actor,
          "cadence.created",
          { ...settings, ...recipe },
          cadence_id,
        );
      });
      return await showCadence(call, cadence_id);
    },
  }),
  operation({
    route: "GET /cadences",
    right: "cadence.list",
    summary: "List schedules, newest first",
    input: {
      enabled: z.boolean().default(false).describe("Lists only the enabled schedules."),
      kind: KIND.optional(),
      ...PAGING,
    },
    reply: pageOf(CADENCE),
    async run(call, { enabled, kind, ...paging }) {
      const page = await readPage(
        call.sql,
        paging,
        call.sql`${selectCadences(call)} where (enabled or not ${enabled})
          and (${!kind} or recipe ->> 'kind' = ${kind ?? ""}) order by created_at desc, cadence_id`,
      );
      return { ...page, items: page.items.map(flatten) };
    },
  }),
  operation({
    route: "GET /cadences/{cadence_id}",
    right: "cadence.list",
    name: "cadence.get",
    summary: "Show a schedule",
    input: ID,
    reply: CADENCE,
    run: (call, { cadence_id }) => showCadence(call, cadence_id),
  }),
  operation({
    route: "PATCH /cadences/{cadence_id}",
    right: "cadence.update",
    summary:
      "Change a schedule, which then runs with your permissions unless it keeps another operator's secret input; omitted fields are unchanged",
    input: {
      ...ID,
      ...SETTINGS.partial().shape,
      ...CHANGEABLE.shape,
      ...ALIASES.shape,
      input: VALUES.optional(),
    },
    reply: CADENCE,
    async run(call, { cadence_id: key, input: given, ...fields }) {
      const [before, { seal }] = [await getCadence(call, key), call.fleet];
      const owner = `${before.cadence_id} input`;
      if (given && [given, before.input].every((each) => JSON.stringify(each).includes(REDACTED))) {
        throw problem(
          "validation-failed",
          `The input replaces that of the schedule: give each secret again in place of "${REDACTED}"`,
        );
      }
      const input = given ?? openInput(call, before);
      const changes = Object.entries(resolveAliases(fields)).filter(([, value]) =>
        value !== undefined
      );
      const recipe = toRecipe({ ...before.recipe, ...Object.fromEntries(changes) });
      const timing = mergeTiming(before, fields);
      // Otherwise an operator could send another operator's secret input to a host of their choice.
      const keepsOwner = !given && before.run_as !== call.caller.aid &&
        Object.keys(input).length > 0 && !isDeepStrictEqual(input, before.input);
      if (keepsOwner && !isDeepStrictEqual(recipe, toRecipe(before.recipe))) {
        throw problem(
          "forbidden",
          `The input of schedule "${before.name}" belongs to "${before.run_as}": give the input again to take the schedule over`,
        );
      }
      const shown = await checkRecipe(call, recipe, input);
      const isRetimed = Object.entries(timing).some(([name, value]) =>
        value !== before[name as keyof Timing]
      );
      return await update(call, before, {
        name: fields.name ?? before.name,
        overlap_policy: fields.overlap_policy ?? before.overlap_policy,
        ...fields.enabled !== undefined && switchTo(fields.enabled, before),
        ...isRetimed && { ...timing, next_run_at: nextDue(timing, before.now, before.now) },
        ...!keepsOwner && {
          recipe: json(call.sql, recipe),
          input: shown && json(call.sql, shown),
          sealed_input: seal.closeJson(owner, input),
          run_as: call.caller.aid,
          last_error: null,
          last_skipped: false,
        },
      }, { changes: Object.fromEntries(changes), input_changed: given !== undefined });
    },
  }),
  switchOperation("enable", "Resume a schedule"),
  switchOperation("disable", "Pause a schedule; an active batch job continues"),
  operation({
    route: "GET /cadences/{cadence_id}/runs",
    right: "cadence.list",
    name: "cadence.runs",
    summary: "List the batch jobs that a schedule has started, newest first",
    input: { ...ID, ...VOYAGE_FILTERS },
    reply: pageOf(VOYAGE),
    run: async (call, input) =>
      listVoyages(call, {
        ...input,
        cadence_id: (await getCadence(call, input.cadence_id)).cadence_id,
      }),
  }),
  operation({
    route: "DELETE /cadences/{cadence_id}",
    right: "cadence.delete",
    summary: "Delete a schedule; its batch jobs are kept",
    input: ID,
    async run(call, { cadence_id: key }) {
      const { cadence_id, name } = await getCadence(call, key);
      await call.sql.begin(async (sql) => {
        await sql`delete from cadences where cadence_id = ${cadence_id}`;
        await writeAudit(sql, call.actor, "cadence.deleted", { cadence_id, name }, cadence_id);
      });
    },
  }),
];
