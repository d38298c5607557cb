// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores a new voyage (a batch job) with its targets. @module */

import { newUlid } from "../../../lib/base/ulid.ts";
import type { Seal } from "../ledger/seal.ts";
import { countOf } from "../runs/batches.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { jsonb } from "../store/records.ts";
import type { Action } from "./actions.ts";
import type { Recipe } from "./recipe.ts";
import { withUnfinishedFirst } from "./repair_order.ts";
import { REMOVED } from "./targets.ts";

interface NewVoyage extends Action {
  readonly targets: string[];
  readonly scheduleAt?: string | undefined;
  /** The targets that a schedule names, but that no longer exist. They are listed as skipped. */
  readonly removed?: string[];
  readonly cadence?: { readonly cadence_id: string; readonly name: string };
}

export function batchSizeOf({ batch }: Recipe, total: number): number {
  return Math.min(total, countOf(batch ?? "100%", total));
}

/** A job in batches stops at its first failure, unless it changes nothing. */
export function failureLimitOf(
  { batch, max_failures, kind, dry_run }: Recipe,
  total: number,
): number | null {
  if (max_failures) return countOf(max_failures, total);
  return batch === undefined || kind === "drift" || dry_run ? null : 1;
}

/** Returns the ID of the voyage. Call it in a transaction. */
export async function insertVoyage(
  sql: Queries,
  seal: Seal,
  actor: Actor,
  { recipe, input, pin, targets, removed = [], scheduleAt, cadence }: NewVoyage,
): Promise<string> {
  const [id, total] = [newUlid(), targets.length];
  await sql`
    insert into voyages (voyage_id, cadence_id, recipe, sealed_input, pin, scope_size, batch_size,
      fail_threshold, status, schedule_at, started_by)
    values (${id}, ${cadence?.cadence_id ?? null}, ${jsonb(sql, recipe)}, ${
    seal.closeJson(`${id} input`, input)
  },
      ${pin && jsonb(sql, pin)}, ${total + removed.length},
      ${recipe.batch ? batchSizeOf(recipe, total) : total + removed.length},
      ${failureLimitOf(recipe, total)},
      ${scheduleAt ? "scheduled" : "pending"}, ${
    scheduleAt ?? null
  }::text::timestamptz, ${actor.aid})`;
  const ordered = await withUnfinishedFirst(sql, { recipe, pin }, targets);
  await sql`
    insert into voyage_targets (voyage, position, target_id)
    select ${id}, number - 1, name from unnest(${ordered}::text[]) with ordinality t(name, number)`;
  if (removed.length > 0) {
    await sql`
      insert into voyage_targets (voyage, position, target_id, status, message, finished_at)
      select ${id}, ${total}::int + number - 1, name, 'skipped', ${REMOVED}, now()
      from unnest(${removed}::text[]) with ordinality t(name, number)`;
  }
  const { cadence_id, name } = cadence ?? {};
  const payload = { voyage_id: id, cadence_id, name, ...recipe, scope_size: total };
  await writeAudit(sql, actor, "voyage.started", payload, id);
  return id;
}
