// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves the target of a recipe to hosts or incarnations, within an operator's scope. @module */

import type postgres from "postgres";
import { listedNames } from "../../../lib/base/words.ts";
import { type Caller, findCaller } from "../access/caller.ts";
import { Grant } from "../access/grant.ts";
import { findScope } from "../access/permission.ts";
import { problem } from "../problem.ts";
import type { Queries } from "../store/database.ts";
import { type Kind, KINDS, MAX_TARGETS, type Recipe, RIGHTS, targetsHosts } from "./recipe.ts";

/** Why a job of a schedule skips a target that the schedule names. */
export const REMOVED = "It no longer exists: remove it from the targets of the schedule";

/** Selects the hosts or incarnations within a grant, or all of them. */
function selectTargets(
  sql: Queries,
  kind: Kind,
  grant = new Grant(sql, [], null),
): postgres.Fragment {
  return targetsHosts(kind)
    ? sql`select sid as id, covens, null::text as service from souls s
        where status <> 'revoked' and ${grant.coversHost()}`
    : sql`select name as id, covens, service from incarnations i
        where ${grant.coversIncarnation()}`;
}

function matches(sql: Queries, target: Recipe["target"]): postgres.Fragment {
  // An empty list of names selects nothing, even beside other conditions.
  const [names, { service = "" }] = [target.sids ?? target.incarnations, target];
  return sql`covens @> ${target.coven ?? []} and (${!names} or id = any(${names ?? []}))
    and (${!service} or service = ${service})`;
}

/** Lists the targets that a recipe names, but that were removed or revoked. */
export async function listRemovedTargets(
  sql: Queries,
  { kind, target }: Recipe,
): Promise<string[]> {
  const names = target.sids ?? target.incarnations ?? [];
  if (names.length === 0) return [];
  const rows = await sql`select unnest(${names}::text[]) as id
    except select id from (${selectTargets(sql, kind)}) existing order by id`;
  return rows.map(({ id }) => String(id));
}

/** Returns a recipe that does not name the `removed` targets. Throws if it names no others. */
export function withoutTargets(recipe: Recipe, removed: readonly string[]): Recipe {
  const key = targetsHosts(recipe.kind) ? "sids" : "incarnations";
  const names = recipe.target[key];
  if (!names?.length) return recipe;
  const left = [...new Set(names).difference(new Set(removed))];
  if (left.length > 0) return { ...recipe, target: { ...recipe.target, [key]: left } };
  throw problem(
    "validation-failed",
    `No target of the schedule exists any more (${listedNames(names)}): change its targets`,
  );
}

/** Whether one of the caller's permissions covers all that a recipe targets when `owner` runs it. */
export async function coversTargets(
  sql: Queries,
  { permissions }: Caller,
  action: "start" | "read",
  { recipe: { kind, target }, run_as: owner }: { readonly recipe: Recipe; readonly run_as: string },
): Promise<boolean> {
  const scope = findScope(permissions, RIGHTS[kind][action]);
  if (scope === undefined || scope === "everywhere") return scope !== undefined;
  const [{ start }, owned] = [RIGHTS[kind], (await findCaller(sql, owner))?.permissions ?? []];
  const ofOwner = findScope(owned, start) && new Grant(sql, owned, start);
  const covered = selectTargets(sql, kind, new Grant(sql, permissions, RIGHTS[kind][action]));
  const [row] = await sql`
    select bool_and(id in (select id from (${covered}) covered)) as is_covered
    from (${selectTargets(sql, kind, ofOwner)}) owned where ${matches(sql, target)}`;
  return row?.is_covered === true;
}

/**
 * Returns the sorted names of the targets that the operator may act on now. A named target outside
 * the scope is refused like an unknown one; a coven, a service or `all` is cut to the scope.
 */
export async function resolveTargets(
  sql: Queries,
  aid: string,
  { kind, target }: Pick<Recipe, "kind" | "target">,
): Promise<[string, ...string[]]> {
  const caller = await findCaller(sql, aid);
  if (caller === undefined) throw problem("forbidden", `Operator "${aid}" is revoked`);
  const grant = new Grant(sql, caller.permissions, RIGHTS[kind].start);
  const [noun, named = []] = targetsHosts(kind)
    ? ["host", target.sids]
    : ["incarnation", target.incarnations];
  const permitted = selectTargets(sql, kind, grant);
  const [unknown] = await sql`select unnest(${named}::text[]) as id
    except select id from (${permitted}) permitted limit 1`;
  const scope = `the permission "${grant.right}" of "${aid}" covers`;
  if (unknown) throw problem("not-found", `There is no ${noun} "${unknown.id}" that ${scope}`);
  const rows = await sql`select id from (${permitted}) permitted where ${matches(sql, target)}
    order by id limit ${MAX_TARGETS + 1}`;
  const [first, ...rest] = rows.map((row) => String(row.id));
  if (first === undefined) {
    throw problem("validation-failed", `The target matches no ${noun} that ${scope}`);
  }
  if (rows.length <= MAX_TARGETS) return [first, ...rest];
  throw problem(
    "validation-failed",
    `The target matches more than ${MAX_TARGETS} ${noun}s: narrow it`,
  );
}

/**
 * Returns the SQL condition that an operator may read or cancel a row of `voyages v`: they started
 * it, or their permission covers all its targets.
 */
export function coversVoyage(
  sql: Queries,
  { aid, permissions }: Caller,
  action: "read" | "cancel",
): postgres.Fragment {
  const kinds = KINDS.filter((kind) => findScope(permissions, RIGHTS[kind][action]));
  return kinds.reduce((any, kind) => {
    const grant = new Grant(sql, permissions, RIGHTS[kind][action]);
    const [join, isCovered] = targetsHosts(kind)
      ? [sql`souls s on sid = target_id`, grant.coversHost()]
      : [sql`incarnations i on name = target_id`, grant.coversIncarnation()];
    return sql`(${any} or v.recipe ->> 'kind' = ${kind} and not exists (
      select from voyage_targets left join ${join} where voyage = v.voyage_id and not ${isCovered}
        and message is distinct from ${REMOVED}))`;
  }, sql`v.started_by = ${aid}`);
}
