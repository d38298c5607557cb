// SPDX-License-Identifier: AGPL-3.0-or-later

/** Orders the hosts of a rolling voyage (a batch job), so that those that may be down come first. @module */

import { isUnfinished, type JournalEntry } from "../../destiny/plan/journal_entry.ts";
import type { Queries } from "../store/database.ts";
import type { Action } from "./actions.ts";
import { targetsHosts } from "./recipe.ts";

type EntryRow = { sid: string; destiny: string | null; tasks: JournalEntry[] };

/** A command has no journal, so the last rolling command that ran on a host decides. */
async function listFailedCommands(sql: Queries, sids: string[]): Promise<string[]> {
  const rows = await sql<{ target_id: string }[]>`
    select target_id from (
      select distinct on (target_id) target_id, t.status
      from voyage_targets t join voyages on voyage_id = voyage
      where target_id = any(${sids}) and run is not null and t.status <> 'skipped'
        and recipe ->> 'kind' = 'command' and recipe ? 'batch' and not recipe @> '{"dry_run": true}'
      order by target_id, run desc) last
    where status in ('failed', 'cancelled') order by target_id`;
  return rows.map(({ target_id }) => target_id);
}

/** The hosts that the same kind of job left unfinished come before those of any other journal. */
export async function withUnfinishedFirst(
  sql: Queries,
  { recipe, pin }: Pick<Action, "recipe" | "pin">,
  targets: string[],
): Promise<string[]> {
  if (recipe.batch === undefined || !targetsHosts(recipe.kind)) return targets;
  const rows = await sql<EntryRow[]>`
    select sid, case when incarnation is null then service end as destiny, tasks
    from pending_tasks where sid = any(${targets})
      and not exists (select from runs where apply_id = run and status = 'applying')
    order by sid`;
  const unfinished = rows.filter(({ tasks }) => tasks.some(isUnfinished));
  const own = pin === null
    ? await listFailedCommands(sql, targets)
    : unfinished.filter(({ destiny }) => destiny === pin.name).map(({ sid }) => sid);
  return [...new Set([...own, ...unfinished.map(({ sid }) => sid), ...targets])];
}
