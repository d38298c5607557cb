// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations that register the Git repositories of services and destinies. The content of a
 * repository can be changed only in Git.
 *
 * @module
 */

import * as z from "zod";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { parseDocument } from "../../destiny/document/node.ts";
import type { Contract, Field } from "../../destiny/input/field.ts";
import { FORMATS } from "../../destiny/input/formats.ts";
import { fileName } from "../../destiny/source/migrations.ts";
import type { Scenario } from "../../destiny/source/scenario.ts";
import { textsOf, toJson } from "../../destiny/value.ts";
import { problem } from "../problem.ts";
import type { Pin, Registration } from "../sources/catalogue.ts";
import { writeAudit } from "../store/audit.ts";
import { MAYBE_TEXT, NAME, REF, TEXT, TIME, VALUES } from "./fields.ts";
import { type Call, found, inserted, operation } from "./operation.ts";
import { pageOf, PAGING, readPage } from "./page.ts";

const GIT = TEXT.trim().max(1000);
const REFRESH = TEXT.max(32).refine(
  (text) => (parseDuration(text) ?? -1) >= 0,
  'must be a duration such as "5m"',
).describe("How long to cache the commit of a ref; by default each run queries Git.");
const SERVICE = z.object({
  name: TEXT,
  git: TEXT,
  ref: TEXT,
  refresh: MAYBE_TEXT,
  created_at: TIME,
  updated_at: TIME,
});
const SETTINGS = z.object({ default_destiny_source: TEXT });
const REFS = z.array(z.object({ name: TEXT, type: TEXT, commit: TEXT, is_default: z.boolean() }));
export const SCENARIO = z.object({
  name: TEXT,
  description: TEXT.optional(),
  kind: z.enum(["create", "destroy", "operation"]),
  input_schema: VALUES,
});
const DEPENDENCIES = z.array(z.object({ name: TEXT, git: TEXT, ref: TEXT, commit: TEXT }));
const SOURCE = { service: TEXT, ref: TEXT };
const AT_REF = { name: NAME, ref: REF.optional() };

function selectServices({ sql, grant }: Call) {
  return sql`select * from services where ${grant.covers({ service: sql`name` })}`;
}

async function getService(call: Call, name: string): Promise<Registration> {
  return found(
    await call.sql<Registration[]>`${selectServices(call)} and name = ${name}`,
    "service",
    name,
  );
}

async function load({ fleet: { catalogue } }: Call, service: Registration, ref = service.ref) {
  const pin = await catalogue.pin({ ...service, ref });
  return { pin, definition: await catalogue.service(pin) };
}

async function readManifest({ fleet: { catalogue } }: Call, pin: Pin) {
  return parseDocument("service.yml", String((await catalogue.files(pin)).get("service.yml")));
}

function describeField(field: Field): object {
  return {
    type: field.type,
    description: field.description,
    required: field.isRequired,
    required_when: field.requiredWhen?.text,
    secret: field.isSecret,
    default: field.default === undefined || holdsSecret(field) && textsOf(field.default).length > 0
      ? undefined
      : toJson(field.default),
    has_default: field.default !== undefined,
    prefill_from_state: field.prefillFromState,
    enum: field.choices?.map(toJson),
    pattern: field.pattern,
    format: field.format,
    example: FORMATS.get(field.format ?? "")?.example,
    allow_empty: field.allowsEmpty || undefined,
    vault_scope: field.vaultScope,
    unique: field.isUnique || undefined,
    ...Object.fromEntries([...field.bounds].map(([key, bound]) => [key, Number(bound)])),
    items: field.items && describeField(field.items),
    properties: field.type === "object" ? describeContract(field.properties) : undefined,
    additional_properties: typeof field.additional === "object"
      ? describeField(field.additional)
      : field.type === "object"
      ? field.additional
      : undefined,
  };
}

function holdsSecret(field: Field | boolean | undefined): boolean {
  return typeof field === "object" &&
    (field.isSecret ||
      [field.items, field.additional, ...field.properties.values()].some(holdsSecret));
}

/** Describes an input schema for the API, using the same keys as the source files. */
export function describeContract(contract: Contract): object {
  return Object.fromEntries([...contract].map(([name, field]) => [name, describeField(field)]));
}

/** A scenario named `create` creates an incarnation if the service marks no other for that. */
export function describeScenario(
  { name, description, creates, input }: Scenario,
  _index: number,
  all: readonly Scenario[],
) {
  const isCreate = creates || name === "create" && !all.some((each) => each.creates);
  return {
    name,
    description,
    kind: isCreate ? "create" : name === "destroy" ? name : "operation",
    input_schema: describeContract(input),
  };
}

export const SERVICE_OPERATIONS = [
  operation({
    route: "POST /services",
    right: "service.register",
    summary: "Register a service definition; its Git repository is fetched and checked",
    input: { name: NAME, git: GIT, ref: REF, refresh: REFRESH.nullable().default(null) },
    status: 201,
    reply: SERVICE.extend({ warnings: z.array(z.string()).optional() }),
    async run(call, service) {
      await call.grant.require({ service: service.name }, `service "${service.name}"`);
      const warnings = await call.fleet.catalogue.warnings((await load(call, service)).pin);
      const row = await call.sql.begin(async (sql) => {
        await writeAudit(sql, call.actor, "service.registered", service);
        return inserted(
          await sql`insert into services ${sql(service)} on conflict do nothing returning *`,
          "service",
          service.name,
        );
      });
      return { ...row, ...warnings.length > 0 && { warnings } };
    },
  }),
  operation({
    route: "GET /services",
    right: "service.list",
    summary: "List services",
    input: PAGING,
    reply: pageOf(SERVICE),
    run: (call, paging) =>
      readPage(call.sql, paging, call.sql`${selectServices(call)} order by name`),
  }),
  operation({
    route: "GET /services/{name}",
    right: "service.list",
    name: "service.get",
    summary: "Show a service",
    input: { name: NAME },
    reply: SERVICE,
    run: (call, { name }) => getService(call, name),
  }),
  operation({
    route: "PATCH /services/{name}",
    right: "service.update",
    summary: "Change a service's Git repository, or the ref that its new instances use",
    input: {
      name: NAME,
      git: GIT.exactOptional(),
      ref: REF.exactOptional(),
      refresh: REFRESH.nullable().exactOptional(),
    },
    reply: SERVICE,
    async run(call, { name, ...change }) {
      if (Object.keys(change).length === 0) {
        throw problem("validation-failed", "There is nothing to change: give git, ref or refresh");
      }
      await load(call, { ...await getService(call, name), ...change });
      return await call.sql.begin(async (sql) => {
        await writeAudit(sql, call.actor, "service.updated", { name, ...change });
        const rows = await sql`update services set ${sql(change)}, updated_at = now()
          where name = ${name} returning *`;
        return found(rows, "service", name);
      });
    },
  }),
  operation({
    route: "DELETE /services/{name}",
    right: "service.deregister",
    summary: "Deregister a service that has no incarnation (instance)",
    input: { name: NAME },
    run: (call, { name }) =>
      call.sql.begin(async (sql) => {
        found(await sql`${selectServices(call)} and name = ${name} for update`, "service", name);
        const { count } = await sql`select 1 from incarnations where service = ${name}`;
        if (count > 0) {
          throw problem(
            "conflict",
            `Service "${name}" has incarnations (${count}): destroy them first`,
          );
        }
        await sql`delete from services where name = ${name}`;
        await writeAudit(sql, call.actor, "service.deregistered", { name });
      }),
  }),
  operation({
    route: "GET /services/{name}/refs",
    right: "service.list",
    name: "service.refs",
    summary: "List the Git tags and branches of a service",
    input: { name: NAME },
    reply: z.object({ service: TEXT, items: REFS, refs: REFS }),
    async run(call, { name }) {
      const { git, ref } = await getService(call, name);
      const refs = await call.fleet.catalogue.git.listRefs(git);
      const items = refs.map((each) => ({ ...each, is_default: each.name === ref }));
      return { service: name, items, refs: items };
    },
  }),
  operation({
    route: "GET /services/{name}/scenarios",
    right: "service.list",
    name: "service.scenarios",
    summary: "List the scenarios (workflows) of a service with the input that they take",
    input: AT_REF,
    reply: z.object({
      commit: TEXT,
      ...SOURCE,
      items: z.array(SCENARIO),
      scenarios: z.array(
        SCENARIO.extend({ path: TEXT, create: z.boolean(), runnable: z.boolean() }),
      ),
    }),
    async run(call, { name, ref }) {
      const { pin, definition } = await load(call, await getService(call, name), ref);
      const items = [...definition.scenarios.values()].map(describeScenario);
      const scenarios = items.map((item) => ({
        ...item,
        path: `scenario/${item.name}/main.yml`,
        create: item.kind === "create",
        runnable: item.kind !== "destroy",
      }));
      return { commit: pin.commit, service: name, ref: pin.ref, items, scenarios };
    },
  }),
  operation({
    route: "GET /services/{name}/state-schema",
    right: "service.list",
    name: "service.state-schema",
    summary: "Show the schema of the state that each instance of a service stores",
    input: AT_REF,
    reply: z.object({
      state_schema_version: z.int(),
      state_schema: VALUES,
      ...SOURCE,
      migrations: z.array(z.object({ from: z.int(), to: z.int(), path: TEXT })),
    }),
    async run(call, { name, ref }) {
      const { pin, definition } = await load(call, await getService(call, name), ref);
      const manifest = await readManifest(call, pin);
      return {
        service: name,
        ref: pin.ref,
        migrations: [...definition.migrations.keys()].map((from) => ({
          from,
          to: from + 1,
          path: `migrations/${fileName(from)}`,
        })),
        state_schema_version: definition.stateVersion,
        state_schema: toJson(manifest?.get("state_schema")?.value ?? {}),
      };
    },
  }),
  operation({
    route: "GET /services/{name}/dependencies",
    right: "service.list",
    name: "service.dependencies",
    summary: "List the destinies (task lists) that a service takes from other repositories",
    input: AT_REF,
    reply: z.object({
      ...SOURCE,
      items: DEPENDENCIES,
      destiny: DEPENDENCIES,
      modules: z.array(z.object({ name: TEXT, ref: TEXT, git: TEXT.optional() })),
    }),
    async run(call, { name, ref }) {
      const { pin } = await load(call, await getService(call, name), ref);
      const modules = (await readManifest(call, pin))?.get("modules")?.items.map((node) => ({
        name: node.get("name")?.text ?? "",
        ref: node.get("ref")?.text ?? "",
        git: node.get("git")?.text,
      })) ?? [];
      return { service: name, ref: pin.ref, items: pin.destinies, destiny: pin.destinies, modules };
    },
  }),
  operation({
    route: "GET /settings",
    right: "service.list",
    name: "settings.get",
    summary: "Show the default Git repository URL for destinies (task lists)",
    input: {},
    reply: SETTINGS,
    async run({ sql, grant }) {
      await grant.require({}, "the settings of all services");
      const [row] = await sql`select value from settings where key = 'default_destiny_source'`;
      return { default_destiny_source: row?.value ?? "" };
    },
  }),
  operation({
    route: "PUT /settings",
    right: "service.update",
    name: "settings.update",
    summary: "Set the default Git repository URL for destinies (task lists)",
    input: {
      default_destiny_source: GIT.regex(
        /^$|\{name\}/,
        'must be empty, or an address with "{name}" in it',
      ),
    },
    reply: SETTINGS,
    async run(call, settings) {
      await call.grant.require({}, "the settings of all services");
      const source = settings.default_destiny_source;
      if (source !== "") call.fleet.catalogue.git.checkAddress(source);
      await call.sql.begin(async (sql) => {
        await sql`insert into settings values ('default_destiny_source', ${source})
          on conflict (key) do update set value = excluded.value`;
        await writeAudit(sql, call.actor, "settings.updated", settings);
      });
      return settings;
    },
  }),
];
