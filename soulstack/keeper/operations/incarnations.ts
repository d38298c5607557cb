// SPDX-License-Identifier: AGPL-3.0-or-later

/** API operations for incarnations (service instances). @module */

import * as z from "zod";
import { chooseMembers } from "../hosts/members.ts";
import { applyCheck } from "../incarnations/apply_check.ts";
import { createIncarnation } from "../incarnations/create.ts";
import { destroyIncarnation, rerunLast, runScenario, unlock } from "../incarnations/operate.ts";
import { upgradeIncarnation } from "../incarnations/upgrade.ts";
import { json } from "../store/database.ts";
import { DRIFT_RESULTS } from "../store/incarnations.ts";
import {
  APPLY_ID,
  COVENS,
  MASKED_VALUES,
  MAYBE_TEXT,
  NAME,
  REASON,
  REF,
  SELECTION,
  TEXT,
  TEXTS,
  TIME,
  TRAITS,
  VALUES,
} from "./fields.ts";
import { JOURNAL_ENTRY, readJournalPage } from "./journal_page.ts";
import {
  changeMembers,
  checkFollowing,
  describeMembers,
  HOSTS,
  LEFT_OUT,
  listLeftOut,
  MEMBERS,
  MODE,
} from "./members.ts";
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

const STATUS = z.enum([
  "ready",
  "applying",
  "error_locked",
  "migration_failed",
  "drift",
  "destroying",
  "destroy_failed",
]);
export const INCARNATION = z.object({
  name: TEXT,
  service: TEXT,
  service_version: TEXT,
  commit: TEXT,
  state_schema_version: z.int(),
  status: STATUS,
  status_details: VALUES.nullable(),
  drift_check: z.enum(DRIFT_RESULTS).nullable().describe(
    "The result of the last drift check. Null before the first, and after a run that reached a host. A change of the members turns clean into unchecked.",
  ),
  last_run: MAYBE_TEXT,
  covens: TEXTS,
  follows_covens: z.boolean(),
  traits: VALUES,
  spec: MASKED_VALUES,
  state: MASKED_VALUES,
  created_scenario: MAYBE_TEXT,
  created_by_aid: MAYBE_TEXT,
  created_at: TIME,
  updated_at: TIME,
});
const RUN_STARTED = z.object({
  incarnation: TEXT,
  apply_id: TEXT.optional().describe("Absent if no run was started."),
});
const FIRST_ENTRIES = { offset: 0, limit: 20 };
const SCENARIO = TEXT.max(100);
const SORT = TEXT.regex(
  /^(?:name|created_at|status|service|state\.[\w-]{1,100})$/,
  "must be name, created_at, status, service or state.FIELD",
);

function selectIncarnations({ sql, grant }: Call) {
  return sql`select * from (
      select name, service, ref, ref as service_version, commit, state_schema_version, status,
        status_details, drift_check_of(incarnations) as drift_check, last_run, covens,
        follows_covens, traits, spec, state, created_scenario, created_by as created_by_aid,
        created_at, updated_at
      from incarnations) i
    where ${grant.coversIncarnation()}`;
}

export async function requireIncarnation(call: Call, name: string) {
  return found(await call.sql`${selectIncarnations(call)} and name = ${name}`, "incarnation", name);
}

export const INCARNATION_OPERATIONS = [
  operation({
    route: "POST /incarnations",
    right: "incarnation.create",
    summary: "Create an instance of a service, and run its create scenario",
    input: {
      name: NAME,
      service: NAME,
      create_scenario: SCENARIO.optional(),
      input: VALUES.optional(),
      essence: VALUES.optional(),
      covens: COVENS.default([]),
      traits: TRAITS.default({}),
      hosts: HOSTS.optional().describe("By default the hosts that currently have all the covens."),
      follow_covens: z.boolean().optional().describe(
        "Each run uses the hosts that have the covens then.",
      ),
    },
    status: 202,
    reply: RUN_STARTED,
    async run(call, request) {
      const { sql, grant, fleet, actor } = call;
      const { name: incarnation, service, covens } = request;
      await grant.require(
        { incarnation, service, covens, traits: json(sql, request.traits) },
        `incarnation "${incarnation}" with this service, these covens and traits`,
      );
      if (request.follow_covens) {
        await checkFollowing(call, { incarnation, service, covens }, request.hosts);
      }
      const hosts = request.hosts?.length ? request.hosts : await chooseMembers(sql, request);
      await grant.requireHosts(hosts.map(({ sid }) => sid), { incarnation, service });
      return {
        incarnation,
        apply_id: await createIncarnation(fleet, actor, { ...request, hosts }),
      };
    },
  }),
  operation({
    route: "GET /incarnations",
    right: "incarnation.list",
    summary: "List incarnations",
    input: {
      service: NAME.optional(),
      status: STATUS.optional(),
      drift_check: z.enum(DRIFT_RESULTS).optional(),
      exclude_drift_check: z.enum(DRIFT_RESULTS).optional(),
      coven: COVENS.default([]),
      q: SEARCH.optional(),
      sort: SORT.default("name"),
      sort_dir: SORT_DIRECTION.default("asc"),
      ...PAGING,
    },
    reply: pageOf(INCARNATION),
    run: (
      call,
      {
        service,
        status,
        drift_check,
        exclude_drift_check,
        coven,
        q = "",
        sort,
        sort_dir,
        ...paging
      },
    ) =>
      readPage(
        call.sql,
        paging,
        call.sql`${selectIncarnations(call)} and ${
          filters(call.sql, { service, status, drift_check })
        }
          and drift_check is distinct from ${exclude_drift_check ?? ""}
          and ${contains(call.sql, ["name", "service"], q)}
          and covens @> ${coven} order by ${
          sort.startsWith("state.")
            ? call.sql`state -> ${sort.slice("state.".length)}::text`
            : call.sql(sort)
        } ${directionOf(call.sql, sort_dir)} nulls last, name`,
      ),
  }),
  operation({
    route: "GET /incarnations/{name}",
    right: "incarnation.get",
    summary: "Show an incarnation (service instance) with its state and hosts",
    input: { name: NAME },
    reply: INCARNATION.extend({
      ...MEMBERS,
      journal: z.array(JOURNAL_ENTRY.omit({ subjects: true })).describe(
        `The first ${FIRST_ENTRIES.limit} open journal entries.`,
      ),
    }),
    run: async (call, { name }) => ({
      ...await requireIncarnation(call, name),
      ...await describeMembers(call, name),
      journal:
        (await readJournalPage(call.sql, FIRST_ENTRIES, call.sql`incarnation = ${name}`)).items,
    }),
  }),
  operation({
    route: "POST /incarnations/{name}/scenarios/{scenario}",
    right: "incarnation.run",
    summary: "Run a scenario",
    input: {
      name: NAME,
      scenario: SCENARIO,
      input: VALUES.optional().describe(
        "For converge, only what changes: objects are merged, lists are replaced, and null resets a field.",
      ),
      reuse_input: z.boolean().optional().describe(
        "Merges the input into that of the incarnation, as converge always does.",
      ),
      input_version: TEXT.optional().describe(
        "The version that the input changes, from the list of scenarios. Other changes since are kept, or are a conflict. Implies reuse_input.",
      ),
      dry_run: z.boolean().optional(),
      ...SELECTION,
    },
    alsoIn: { name: "body", scenario: "body" },
    status: 202,
    reply: RUN_STARTED.extend({ scenario: TEXT, left_out_hosts: LEFT_OUT }),
    async run(call, { name, scenario, ...options }) {
      await requireIncarnation(call, name);
      return {
        incarnation: name,
        scenario,
        left_out_hosts: await listLeftOut(call, name),
        apply_id: await runScenario(call.fleet, call.actor, name, scenario, options),
      };
    },
  }),
  operation({
    route: "POST /incarnations/{name}/runs/{apply_id}/apply",
    right: "incarnation.run",
    name: "run.apply",
    summary:
      "Apply a dry run with the same commit, input and secrets, unless the service instance has changed since",
    input: { name: NAME, apply_id: APPLY_ID },
    status: 202,
    reply: RUN_STARTED.extend({ scenario: TEXT }),
    async run(call, { name, apply_id }) {
      await requireIncarnation(call, name);
      return { incarnation: name, ...await applyCheck(call.fleet, call.actor, name, apply_id) };
    },
  }),
  operation({
    route: "POST /incarnations/{name}/unlock",
    right: "incarnation.unlock",
    summary: "Unlock an incarnation (service instance) after a failed run",
    input: { name: NAME, reason: REASON },
    alsoIn: { name: "body" },
    reply: z.object({
      name: TEXT,
      previous_status: STATUS,
      status: STATUS,
      unlocked_by_aid: TEXT,
      unlocked_at: TIME,
    }),
    async run(call, { name, reason }) {
      await requireIncarnation(call, name);
      return { name, ...await unlock(call.fleet, call.actor, name, reason) };
    },
  }),
  operation({
    route: "POST /incarnations/{name}/rerun-last",
    right: "incarnation.rerun-last",
    summary:
      "Repeat the failed run that locked an incarnation (service instance), with the same input",
    input: { name: NAME, reason: REASON, skip_offline: SELECTION.skip_offline },
    status: 202,
    reply: RUN_STARTED.extend({ scenario: TEXT }),
    async run(call, { name, reason, skip_offline }) {
      await requireIncarnation(call, name);
      const apply_id = await rerunLast(call.fleet, call.actor, name, reason, skip_offline);
      const [run] = await call.sql`select scenario from runs where apply_id = ${apply_id}`;
      return { incarnation: name, apply_id, ...run };
    },
  }),
  operation({
    route: "POST /incarnations/{name}/upgrade",
    right: "incarnation.upgrade",
    summary: "Move a service instance to another Git ref and migrate its state; no host is touched",
    input: { name: NAME, to_version: REF },
    alsoIn: { name: "body" },
    status: 202,
    reply: RUN_STARTED,
    async run(call, { name, to_version }) {
      await requireIncarnation(call, name);
      return {
        incarnation: name,
        apply_id: await upgradeIncarnation(call.fleet, call.actor, name, to_version),
      };
    },
  }),
  operation({
    route: "PATCH /incarnations/{name}/hosts",
    right: "incarnation.update-hosts",
    summary: "Change the hosts of an incarnation (service instance), without starting a run",
    input: { name: NAME, mode: MODE, hosts: HOSTS.optional() },
    reply: INCARNATION.extend(MEMBERS),
    async run(call, { name, mode, hosts }) {
      const { service, covens } = await requireIncarnation(call, name);
      await changeMembers(call, { incarnation: name, service, covens }, mode, hosts);
      return { ...await requireIncarnation(call, name), ...await describeMembers(call, name) };
    },
  }),
  operation({
    route: "DELETE /incarnations/{name}",
    right: "incarnation.destroy",
    summary: "Destroy an incarnation",
    input: {
      name: NAME,
      allow_destroy: z.boolean().describe(
        "False runs the scenario destroy first; true removes the records alone.",
      ),
    },
    status: 202,
    reply: RUN_STARTED,
    async run(call, { name, allow_destroy }) {
      await requireIncarnation(call, name);
      return {
        incarnation: name,
        apply_id: await destroyIncarnation(call.fleet, call.actor, name, allow_destroy),
      };
    },
  }),
  operation({
    route: "GET /incarnations/{name}/history",
    right: "incarnation.history",
    summary: "List the state history of an incarnation (service instance), newest first",
    input: { name: NAME, apply_id: APPLY_ID.optional(), ...PAGING },
    reply: pageOf(
      z.object({
        history_id: TEXT,
        scenario: TEXT,
        state_before: MASKED_VALUES,
        state_after: MASKED_VALUES,
        changed_by_aid: MAYBE_TEXT,
        apply_id: TEXT,
        created_at: TIME,
      }),
    ),
    async run(call, { name, apply_id: run, ...paging }) {
      await requireIncarnation(call, name);
      return await readPage(
        call.sql,
        paging,
        call.sql`select *, run as apply_id, changed_by as changed_by_aid from state_history
          where ${
          filters(call.sql, { incarnation: name, run })
        } order by created_at desc, history_id`,
      );
    },
  }),
];
