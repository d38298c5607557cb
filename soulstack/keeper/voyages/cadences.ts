// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts the voyage of a cadence (a schedule) that is due. Every Keeper instance tries. The voyage
 * and the next due time are stored in one transaction that checks the cadence's revision, so only
 * one instance succeeds.
 *
 * @module
 */

import { CHANNELS } from "../cluster/channels.ts";
import type { Fleet } from "../fleet.ts";
import { writeAudit } from "../store/audit.ts";
import { type Action, pinAction } from "./actions.ts";
import { insertVoyage } from "./create.ts";
import type { Recipe } from "./recipe.ts";
import { describeRefusal } from "./refusal.ts";
import { listRemovedTargets, resolveTargets, withoutTargets } from "./targets.ts";
import { nextDue, type Timing } from "./timing.ts";

export interface Cadence extends Timing {
  readonly cadence_id: string;
  readonly name: string;
  readonly enabled: boolean;
  readonly overlap_policy: "skip" | "queue" | "parallel";
  readonly recipe: Recipe;
  readonly sealed_input: string;
  /** The input with its secrets masked; `null` if they cannot be told from the rest. */
  readonly input: Action["input"] | null;
  readonly next_run_at: Date;
  readonly revision: number;
  /** The operator whose current permissions apply. */
  readonly run_as: string;
  /** The time of the database when the row was read. */
  readonly now: Date;
}

/** Bounds the voyages that pile up under the overlap policy `parallel`. */
const MAX_PARALLEL = 10;

/** Returns the voyage to start, or the reason why this due time starts none. */
async function prepare(fleet: Fleet, cadence: Cadence) {
  const { cadence_id, recipe, run_as } = cadence;
  try {
    const removed = await listRemovedTargets(fleet.sql, recipe);
    const targets = await resolveTargets(fleet.sql, run_as, withoutTargets(recipe, removed));
    const input = fleet.seal.openJson<Action["input"]>(`${cadence_id} input`, cadence.sealed_input);
    return { ...await pinAction(fleet, recipe, input), targets, removed, cadence };
  } catch (error) {
    return describeRefusal(fleet, error);
  }
}

export async function startIfDue(fleet: Fleet, id: string): Promise<void> {
  const [cadence] = await fleet.sql<(Cadence & { active: number })[]>`
    select *, greatest(now(), next_run_at) as now,
      (select count(*)::int from voyages where cadence_id = ${id} and finished_at is null) as active
    from cadences where cadence_id = ${id} and enabled and next_run_at <= now()`;
  if (cadence === undefined || cadence.active > 0 && cadence.overlap_policy === "queue") return;
  const isSkipped = cadence.active >= (cadence.overlap_policy === "parallel" ? MAX_PARALLEL : 1);
  const voyage = isSkipped
    ? "Skipped: the previous batch job is still running"
    : await prepare(fleet, cadence);
  const reason = typeof voyage === "string" ? voyage : null;
  const actor = { aid: cadence.run_as, source: "keeper_internal" } as const;
  await fleet.sql.begin(async (sql) => {
    const { count } = await sql`
      update cadences set revision = revision + 1, last_error = ${reason}, last_skipped = ${isSkipped},
        next_run_at = ${nextDue(cadence, cadence.next_run_at, cadence.now)},
        last_run_at = case when ${reason === null} then now() else last_run_at end
      where cadence_id = ${id} and revision = ${cadence.revision}`;
    if (count === 0) return;
    if (typeof voyage !== "string") return void await insertVoyage(sql, fleet.seal, actor, voyage);
    await writeAudit(
      sql,
      actor,
      "cadence.skipped",
      { cadence_id: id, name: cadence.name, reason },
      id,
    );
  });
  fleet.signals.send(CHANNELS.voyages, "");
}
