// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations for cadences: schedules that start voyages (batch jobs). A cadence acts with the
 * current permissions of the operator who last defined it.
 *
 * @module
 */

import * as z from "zod";
import { newUlid } from "../../../lib/base/ulid.ts";
import { writeAudit } from "../store/audit.ts";
import { json } from "../store/database.ts";
import type { Cadence } from "../voyages/cadences.ts";
import { nextDue } from "../voyages/timing.ts";
import {
  changeCadence,
  checkRecipe,
  mergeTiming,
  switchTo,
  update,
  versionOfCadence,
} from "./cadence_update.ts";
import { describeCadence, getCadence, selectCadences } from "./cadence_view.ts";
import { MASKED_VALUES, TEXT, TEXTS, TIME, VALUES } from "./fields.ts";
import { inserted, operation } from "./operation.ts";
import { pageOf, PAGING, readPage } from "./page.ts";
import { ALIASES, KIND, RECIPE, resolveAliases, toRecipe } from "./recipe.ts";
import { listVoyages, VOYAGE, VOYAGE_FILTERS } from "./voyages.ts";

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
  input: MASKED_VALUES.optional().describe(
    "Secrets are masked. Absent for a command, if the targets may have several services, and if your permissions do not cover them.",
  ),
  command: TEXT.optional().describe("The command, or what the module acts on. Secrets are masked."),
  is_scoped: z.boolean().describe(
    "The permission of run_as_aid has a scope, which limits the targets.",
  ),
  removed_targets: TEXTS.describe("The named targets that no longer exist. Jobs skip them."),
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
      return await describeCadence(call, await getCadence(call, cadence_id));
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
      const items = [];
      for (const row of page.items) items.push(await describeCadence(call, row as Cadence));
      return { ...page, items };
    },
  }),
  operation({
    route: "GET /cadences/{cadence_id}",
    right: "cadence.list",
    name: "cadence.get",
    summary: "Show a schedule",
    input: { ...ID, with_version: z.boolean().default(false) },
    reply: CADENCE.extend({ version: TEXT.optional().describe("Only with with_version.") }),
    async run(call, { cadence_id, with_version }) {
      const cadence = await getCadence(call, cadence_id);
      const version = with_version ? versionOfCadence(call, cadence) : undefined;
      return { ...await describeCadence(call, cadence), version };
    },
  }),
  operation({
    route: "PATCH /cadences/{cadence_id}",
    right: "cadence.update",
    summary:
      "Change a schedule, which then runs with your permissions unless it keeps another operator's secret input or targets; omitted fields are unchanged",
    input: {
      ...ID,
      ...SETTINGS.partial().shape,
      ...CHANGEABLE.shape,
      ...ALIASES.shape,
      input: VALUES.optional().describe("Replaces the whole input."),
      input_changes: VALUES.optional().describe(
        'Replaces these fields of the input. null removes one, and "REDACTED" keeps a secret.',
      ),
      version: TEXT.optional().describe(
        "The version that the request changes. Other changes since are kept, or are a conflict.",
      ),
    },
    reply: CADENCE,
    async run(call, { cadence_id, input, input_changes: inputChanges, version, ...given }) {
      const changes = { fields: resolveAliases(given), input, inputChanges, version };
      return await changeCadence(call, await getCadence(call, cadence_id), changes);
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
