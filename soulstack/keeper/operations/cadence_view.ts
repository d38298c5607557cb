// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads cadences (schedules), and shows each operator what their permissions cover. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { findCaller } from "../access/caller.ts";
import { findScope } from "../access/permission.ts";
import { subjectOf } from "../errands/output_mask.ts";
import type { Action } from "../voyages/actions.ts";
import type { Cadence } from "../voyages/cadences.ts";
import { RIGHTS } from "../voyages/recipe.ts";
import { coversTargets, listRemovedTargets } from "../voyages/targets.ts";
import { APPLY_ID } from "./fields.ts";
import { type Call, found } from "./operation.ts";
import { flatten, voyageDrift } from "./voyages.ts";

export function selectCadences({ sql }: Call) {
  return sql`select *, now(), run_as as run_as_aid, created_by as created_by_aid,
      '/v1/cadences/' || cadence_id as location,
      (select status from voyages where cadence_id = c.cadence_id
        order by created_at desc limit 1) as last_status,
      (select ${voyageDrift(sql)} from voyages v where cadence_id = c.cadence_id
        order by created_at desc limit 1) as last_drift
    from cadences c`;
}

export async function getCadence(call: Call, key: string): Promise<Cadence> {
  const id = APPLY_ID.safeParse(key).data ?? "";
  const rows = await call.sql<Cadence[]>`${selectCadences(call)}
    where cadence_id = ${id} or name = ${key} order by cadence_id = ${id} desc`;
  return found(rows, "schedule", key);
}

export function openInput({ fleet }: Call, { cadence_id, sealed_input }: Cadence): Action["input"] {
  return fleet.seal.openJson(`${cadence_id} input`, sealed_input);
}

/**
 * Returns the masked input, if its secrets can be told from the rest, and if the caller owns the
 * cadence or may see all its targets. Of a command it has only the masked command line, as `cmd`.
 */
export async function visibleInputOf(call: Call, cadence: Cadence): Promise<Cadence["input"]> {
  const { sql, caller } = call;
  const mayRead = cadence.run_as === caller.aid ||
    await coversTargets(sql, caller, "read", cadence) ||
    await coversTargets(sql, caller, "start", cadence);
  const { module } = cadence.recipe;
  if (mayRead && cadence.input !== null && module === undefined) return cadence.input;
  const params = openInput(call, cadence);
  if (Object.keys(params).length === 0) return {};
  return mayRead && module ? { cmd: subjectOf({ module, params, timeoutSeconds: 0 }) } : null;
}

/** Whether the scope of its owner's permission limits the targets of a cadence. */
export async function isScoped({ sql }: Call, { recipe, run_as }: Cadence): Promise<boolean> {
  const owner = await findCaller(sql, run_as);
  const scope = findScope(owner?.permissions ?? [], RIGHTS[recipe.kind].start);
  return scope !== undefined && scope !== "everywhere";
}

export async function describeCadence(call: Call, cadence: Cadence): Promise<object> {
  const { recipe } = cadence;
  // One damaged row must not hide the list, or keep its schedule from being paused.
  const input = await visibleInputOf(call, cadence).catch((error) =>
    codeOf(error) === "dataLoss" ? null : Promise.reject(error)
  );
  const command = recipe.kind === "command" ? input?.cmd : undefined;
  return flatten({
    ...cadence,
    ...command === undefined ? { input } : { input: null, command },
    is_scoped: await isScoped(call, cadence),
    removed_targets: await listRemovedTargets(call.sql, recipe),
  });
}
