// SPDX-License-Identifier: AGPL-3.0-or-later

/** API operations that manage roles and grant them to operators. @module */

import * as z from "zod";
import { formatError } from "../../../lib/base/errors.ts";
import { mayGrant, parsePermission, withDefaultScope } from "../access/permission.ts";
import { parseScope } from "../access/scope.ts";
import { problem } from "../problem.ts";
import { writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { AID, NAME, setOf, TEXT, TEXTS } from "./fields.ts";
import { type Call, found, inserted, operation } from "./operation.ts";
import { pageOf, PAGING, readPage } from "./page.ts";

function parsedBy(parse: (text: string) => unknown): z.ZodString {
  return z.string().trim().max(2000).superRefine((text, context) => {
    try {
      parse(text);
    } catch (error) {
      context.addIssue(formatError(error));
    }
  });
}

const PERMISSIONS = setOf(parsedBy(parsePermission), 100).describe(
  'Such as "soul.list" or "incarnation.* on coven=dev AND service in (web, db)".',
);
const DEFAULT_SCOPE = parsedBy((text) => text && parseScope(text)).nullable().describe(
  "The scope of each permission that takes a scope and has none.",
);

const ROLE = z.object({
  name: TEXT,
  description: TEXT,
  builtin: z.boolean(),
  permissions: TEXTS,
  default_scope: TEXT.optional(),
});

/** Returns the columns of a role that hold its permissions. `permissions` is what is enforced. */
function columnsOf(call: Call, declared: string[], scope: string | null) {
  const permissions = withDefaultScope(declared, scope);
  requireGrantable(call, permissions);
  return {
    permissions,
    default_scope: scope || null,
    declared_permissions: scope ? declared : null,
  };
}

function asRole({ declared_permissions, default_scope, ...row }: Record<string, unknown>) {
  return {
    ...row,
    permissions: declared_permissions ?? row.permissions,
    default_scope: default_scope ?? undefined,
  };
}

/**
 * Permission changes are serialized, so that the last two administrators cannot remove each other.
 */
export function changePermissions(
  call: Call,
  event: string,
  payload: object,
  change: (sql: Queries) => Promise<unknown>,
): Promise<unknown> {
  return call.sql.begin(async (sql) => {
    await sql`select pg_advisory_xact_lock(hashtext('keeper rights'))`;
    const result = await change(sql);
    const left = await sql`select 1 from operators join role_operators using (aid)
      join roles on name = role where revoked_at is null and '*' = any(permissions) limit 1`;
    if (left.length === 0) {
      throw problem(
        "would-lock-out-cluster",
        'Nobody would be left with "*": give the role cluster-admin to another operator first',
      );
    }
    await writeAudit(sql, call.actor, event, payload);
    return result;
  });
}

export function requireGrantable({ caller }: Call, permissions: readonly string[]): void {
  const lacking = permissions.filter((each) => !mayGrant(caller.permissions, each));
  if (lacking.length > 0) {
    throw problem(
      "forbidden",
      `You cannot grant permissions that you do not have: "${lacking.join('", "')}"`,
    );
  }
}

async function getRole(sql: Queries, name: string) {
  return found(
    await sql<z.output<typeof ROLE>[]>`select * from roles where name = ${name}`,
    "role",
    name,
  );
}

async function requireChangeable(sql: Queries, name: string): Promise<void> {
  if ((await getRole(sql, name)).builtin) {
    throw problem(
      "role-builtin",
      `The role "${name}" is built in and cannot be changed: create another role`,
    );
  }
}

export async function grantRole(
  call: Call,
  sql: Queries,
  name: string,
  aid: string,
): Promise<void> {
  requireGrantable(call, (await getRole(sql, name)).permissions);
  found(
    await sql`select 1 from operators where aid = ${aid} and revoked_at is null`,
    "active operator",
    aid,
  );
  await sql`insert into role_operators (aid, role, granted_by)
    values (${aid}, ${name}, ${call.caller.aid}) on conflict do nothing`;
}

export const ROLE_OPERATIONS = [
  operation({
    route: "POST /roles",
    right: "role.create",
    summary: "Create a role",
    input: {
      name: NAME,
      description: TEXT.max(500).default(""),
      permissions: PERMISSIONS.default([]),
      default_scope: DEFAULT_SCOPE.optional(),
    },
    status: 201,
    reply: ROLE,
    run: (call, role) =>
      changePermissions(call, "role.created", role, async (sql) => {
        const row = { ...role, ...columnsOf(call, role.permissions, role.default_scope ?? null) };
        const rows = await sql`insert into roles ${sql(row)} on conflict do nothing returning *`;
        return asRole(inserted(rows, "role", role.name));
      }),
  }),
  operation({
    route: "GET /roles",
    right: "role.list",
    summary: "List roles with the operators (users) that have them",
    input: PAGING,
    reply: pageOf(ROLE.extend({ operators: TEXTS })),
    async run({ sql }, paging) {
      const page = await readPage(
        sql,
        paging,
        sql`select *,
          array(select aid from role_operators where role = name order by aid) as operators
          from roles order by name`,
      );
      return { ...page, items: page.items.map(asRole) };
    },
  }),
  operation({
    route: "PATCH /roles/{name}/permissions",
    right: "role.update",
    summary: "Replace the permissions of a role",
    input: { name: NAME, permissions: PERMISSIONS, default_scope: DEFAULT_SCOPE.optional() },
    reply: ROLE,
    run: (call, change) =>
      changePermissions(call, "role.permissions-updated", change, async (sql) => {
        const { name, permissions } = change;
        await requireChangeable(sql, name);
        const { default_scope = null } = { ...await getRole(sql, name), ...change };
        await sql`update roles set ${sql(columnsOf(call, permissions, default_scope))}
          where name = ${name}`;
        return asRole(await getRole(sql, name));
      }),
  }),
  operation({
    route: "DELETE /roles/{name}",
    right: "role.delete",
    summary: "Delete a role; its operators (users) lose it",
    input: { name: NAME },
    run: (call, { name }) =>
      changePermissions(call, "role.deleted", { name }, async (sql) => {
        await requireChangeable(sql, name);
        await sql`delete from roles where name = ${name}`;
      }),
  }),
  operation({
    route: "POST /roles/{name}/operators",
    right: "role.grant-operator",
    summary: "Grant a role to an operator (user account)",
    input: { name: NAME, aid: AID },
    run: (call, input) =>
      changePermissions(
        call,
        "role.operator-granted",
        input,
        (sql) => grantRole(call, sql, input.name, input.aid),
      ),
  }),
  operation({
    route: "DELETE /roles/{name}/operators/{aid}",
    right: "role.revoke-operator",
    summary: "Remove a role from an operator (user account)",
    input: { name: NAME, aid: AID },
    run: (call, { name, aid }) =>
      changePermissions(call, "role.operator-revoked", { name, aid }, async (sql) => {
        const { count } =
          await sql`delete from role_operators where role = ${name} and aid = ${aid}`;
        if (count === 0) throw problem("not-found", `Operator "${aid}" has no role "${name}"`);
      }),
  }),
];
