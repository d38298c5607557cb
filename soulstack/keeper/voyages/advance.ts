// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Advances one voyage (a batch job): collects the results of its runs, and starts the next runs.
 *
 * All progress is in the database. A target becomes `running` in the transaction that stores its
 * run, and only if it is still `pending`, so no failover or race starts a target twice.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { CHANNELS } from "../cluster/channels.ts";
import type { Fleet } from "../fleet.ts";
import { driftOfRun, markUncheckable, markUnchecked } from "../runs/drift_report.ts";
import { writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import type { DriftResult } from "../store/incarnations.ts";
import { type Action, startAction } from "./actions.ts";
import { nextStep, type Progress } from "./next_step.ts";
import { DEFAULT_CONCURRENCY, targetsHosts } from "./recipe.ts";
import { describeRefusal } from "./refusal.ts";
import { resolveTargets } from "./targets.ts";

interface Voyage extends Omit<Action, "input"> {
  readonly voyage_id: string;
  readonly sealed_input: string;
  readonly batch_size: number;
  readonly fail_threshold: number | null;
  readonly cancel_requested: boolean;
  readonly started_by: string;
}

type Counts = Pick<Progress, "running" | "succeeded" | "failed" | "cancelled" | "firstOpen">;

/** Runs are started in small groups, so that the database pool stays free for API requests. */
const STARTS_AT_ONCE = 4;

function driftWithoutRun({ kind }: Voyage["recipe"]): DriftResult | null {
  return kind === "drift" ? "unchecked" : null;
}

async function collectResults(sql: Queries, { voyage_id, recipe }: Voyage): Promise<void> {
  // A host was unreachable if it gave no facts, or if its first request was never sent.
  const mayBeSkipped = recipe.require_alive === true && targetsHosts(recipe.kind);
  await sql`
    update voyage_targets t set finished_at = r.finished_at,
      status = case when r.status = 'success' then 'succeeded'
        when r.status = 'cancelled' then 'cancelled'
        when ${mayBeSkipped} and exists (select from run_hosts
          where run = apply_id and status = 'failed' and (
            passage is null and failed_plan_index is null or passage = 0 and attempt = 0)) then 'skipped'
        else 'failed' end,
      drift = case when r.kind = 'drift' then ${driftOfRun(sql)} end,
      message = nullif(concat_ws('. ', case when r.error is not null then r.error
        when r.is_partial then 'The run left out hosts or tasks, so the state was not changed'
        when r.kind = 'drift' and result ->> 'drifted' <> '0'
          then 'Hosts that have drifted: ' || (result ->> 'drifted')
        when r.kind = 'drift' and result ->> 'unsupported' <> '0'
          then 'Hosts with tasks that cannot be checked: ' || (result ->> 'unsupported') end, (
          select 'Hosts of its covens that are left out: ' || nullif(count(*), 0)
          from left_out_hosts where incarnation = r.incarnation)), '')
    from runs r
    where voyage = ${voyage_id} and t.status = 'running' and apply_id = t.run
      and r.status <> 'applying'`;
}

async function readProgress(sql: Queries, voyage: Voyage): Promise<Progress> {
  const { voyage_id, batch_size, recipe } = voyage;
  const [counts] = await sql<[Counts & Pick<Progress, "sinceBatchMs">]>`
    select *, (
      select (extract(epoch from now() - max(finished_at)) * 1000)::float8 from voyage_targets
      where voyage = ${voyage_id} and position < "firstOpen" - "firstOpen" % ${batch_size}
    ) as "sinceBatchMs" from (
      select count(*) filter (where status = 'running')::int as running,
        count(*) filter (where status = 'succeeded')::int as succeeded,
        count(*) filter (where status = 'failed')::int as failed,
        count(*) filter (where status = 'cancelled')::int as cancelled,
        min(position) filter (where status in ('pending', 'running')) as "firstOpen"
      from voyage_targets where voyage = ${voyage_id}) counts`;
  return {
    ...counts,
    batchSize: batch_size,
    concurrency: recipe.concurrency ?? DEFAULT_CONCURRENCY,
    maxFailures: voyage.fail_threshold,
    pauseMs: recipe.inter_batch_interval_ms ?? 0,
    isCancelled: voyage.cancel_requested,
  };
}

async function startTarget(fleet: Fleet, voyage: Voyage, position: number, name: string) {
  const { voyage_id, recipe, pin, started_by: aid } = voyage;
  const isPending = fleet
    .sql`voyage = ${voyage_id} and position = ${position} and status = 'pending'`;
  const end = (status: string, message: string, drift = driftWithoutRun(recipe)) =>
    fleet
      .sql`update voyage_targets set status = ${status}, message = ${message}, finished_at = now(),
        drift = ${drift}
      where ${isPending}`;
  try {
    // The operator's permissions may have changed since the voyage was created.
    const target = targetsHosts(recipe.kind) ? { sids: [name] } : { incarnations: [name] };
    await resolveTargets(fleet.sql, aid, { kind: recipe.kind, target });
    const input = fleet.seal.openJson<Action["input"]>(`${voyage_id} input`, voyage.sealed_input);
    const actor = { aid, source: "keeper_internal" } as const;
    const run = await startAction(fleet, actor, { recipe, input, pin }, name, async (sql, run) => {
      const { count } =
        await sql`update voyage_targets set status = 'running', run = ${run} where ${isPending}`;
      if (count === 0) throw new CodedError("conflict", `Target "${name}" is no longer pending`);
    });
    if (run) return;
    if (recipe.kind === "drift") {
      await end("skipped", 'The service has no scenario "converge" to check', null);
      await markUncheckable(fleet.sql, name);
    } else await end(recipe.require_alive ? "skipped" : "failed", "The agent is offline");
  } catch (error) {
    const { count } = await end("failed", describeRefusal(fleet, error));
    if (count > 0 && recipe.kind === "drift") await markUnchecked(fleet.sql, name);
  }
}

async function stop({ sql, signals }: Fleet, voyage: Voyage, reason: string): Promise<boolean> {
  const { count } = await sql`
    update voyage_targets set status = 'cancelled', message = ${reason}, finished_at = now(),
      drift = ${driftWithoutRun(voyage.recipe)}
    where voyage = ${voyage.voyage_id} and status = 'pending'`;
  if (voyage.cancel_requested) {
    const runs = await sql`
      update runs r set cancel_requested = true from voyage_targets
      where voyage = ${voyage.voyage_id} and apply_id = run and r.status = 'applying'
        and not cancel_requested`;
    if (runs.count > 0) signals.send(CHANNELS.review, "");
  }
  return count > 0;
}

async function finish({ sql: database }: Fleet, voyage: Voyage, status: string, counts: Counts) {
  const { voyage_id, started_by: aid } = voyage;
  await database.begin(async (sql) => {
    const { count } = await sql`
      update voyages set status = ${status}, finished_at = now(), sealed_input = null
      where voyage_id = ${voyage_id} and finished_at is null`;
    if (count === 0) return;
    const payload = { voyage_id, status, succeeded: counts.succeeded, failed: counts.failed };
    await writeAudit(
      sql,
      { aid, source: "keeper_internal" },
      "voyage.completed",
      payload,
      voyage_id,
    );
  });
}

/**
 * Takes or renews the voyage's lease and makes one step. Returns whether another step may follow
 * at once.
 */
export async function advanceVoyage(fleet: Fleet, id: string): Promise<boolean> {
  const { sql, presence: { holder }, config: { timings } } = fleet;
  const [voyage] = await sql<Voyage[]>`
    update voyages set driver = ${holder}, driver_until = now() + ${timings.lease} * interval '1 ms',
      attempt = attempt + (driver is distinct from ${holder})::int,
      status = 'running', started_at = coalesce(started_at, now())
    where voyage_id = ${id} and finished_at is null and (driver_until <= now() or driver = ${holder})
    returning *`;
  if (voyage === undefined) return false;
  await collectResults(sql, voyage);
  const progress = await readProgress(sql, voyage);
  const step = nextStep(progress);
  if (step.kind === "stop") return await stop(fleet, voyage, step.reason);
  if (step.kind === "end") await finish(fleet, voyage, step.status, progress);
  if (step.kind !== "start") return false;
  const targets = await sql`
    select position, target_id from voyage_targets
    where voyage = ${id} and status = 'pending' and position < ${step.before}
    order by position limit ${Math.min(step.count, STARTS_AT_ONCE)}`;
  const starts = await Promise.allSettled(
    targets.map(({ position, target_id }) => startTarget(fleet, voyage, position, target_id)),
  );
  for (const start of starts) if (start.status === "rejected") throw start.reason;
  return targets.length > 0;
}
