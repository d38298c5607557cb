// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the requests, replies and task results of runs in PostgreSQL. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import {
  type Answer,
  END,
  type Lease,
  type Ledger,
  type OpenRequest,
  type RequestKey,
  type RequestOutcome,
} from "../ledger/ledger.ts";
import type { Database, Queries } from "./database.ts";
import { storeJournal } from "./journal.ts";
import { jsonb } from "./records.ts";

/** Runs a transaction that holds the run's lease, so no other instance can take the run over. */
export async function underLease<T>(
  database: Database,
  { run, epoch }: Lease,
  work: (sql: Queries) => Promise<T>,
): Promise<T> {
  const { result } = await database.begin(async (sql) => {
    const held = await sql`
      select from runs where apply_id = ${run} and epoch = ${epoch} and status = 'applying'
      for no key update`;
    if (held.count === 0) {
      throw new CodedError("conflict", `Run ${run} was taken over by another Keeper instance`);
    }
    return { result: await work(sql) };
  });
  return result;
}

export function runLedger(database: Database): Ledger {
  return {
    recall: async ({ run }) => ({
      secrets: (await database`select sealed_secrets from runs where apply_id = ${run}`)[0]
        ?.sealed_secrets ?? null,
      requests: await database<(RequestKey & { digest: string })[]>`
        select run, sid, passage, digest from run_requests where run = ${run}`,
    }),
    // Mark rows as read instead of using an ID cursor: instances may commit replies out of ID
    // order.
    hear: ({ run, epoch }) =>
      database<Answer[]>`
        update run_answers set heard_in = ${epoch} where run = ${run} and heard_in < ${epoch}
        returning run, sid, passage, place, sealed_body`,
    pinSecrets: (lease, sealed) =>
      underLease(database, lease, async (sql) => {
        await sql`update runs set sealed_secrets = ${sealed} where apply_id = ${lease.run}`;
      }),
    plan: (lease, requests, results, journal, progress = []) =>
      underLease(database, lease, async (sql) => {
        await storeJournal(sql, lease.run, journal);
        if (progress.length > 0) {
          await sql`
            insert into task_progress (run, sid, passage, number, name, note)
            select run, sid, passage, number, name, note
            from jsonb_populate_recordset(null::task_progress, ${jsonb(sql, progress)})
            on conflict do nothing`;
        }
        await sql`
          with planned as (
            insert into run_requests (run, sid, passage, route, digest, task_count, sealed_body,
              is_resumable, due_at)
            select run, sid, passage, route, digest, task_count, sealed_body, is_resumable,
              now() + delay_ms * interval '1 ms'
            from jsonb_to_recordset(${
          jsonb(sql, requests)
        }) as given(run text, sid text, passage int,
              route text, digest text, task_count int, sealed_body text, is_resumable boolean,
              delay_ms float8)
            on conflict do nothing)
          insert into task_results
            (run, sid, plan_index, name, module, place, status, attempts, notes, diff, error_code, error,
              passage, no_log, sealed_output)
          select ${lease.run}, sid, plan_index, name, module, place, status, attempts, notes, diff,
            error_code, error, passage, no_log, sealed_output
          from jsonb_populate_recordset(null::task_results, ${jsonb(sql, results)})
          on conflict do nothing`;
      }),
    listOpen: (withDispatched) =>
      database<OpenRequest[]>`
        select run, sid, passage, route, process, is_resumable, cancel_requested as is_cancelled,
          coalesce(extract(epoch from now() - dispatched_at) * 1000, 0)::float8 as age_ms
        from run_requests request join runs on apply_id = run
        where request.status = 'planned' and due_at <= now() and not cancel_requested
          or request.status = 'dispatched' and ${withDispatched}`,
    dispatch: (claims) =>
      database<Awaited<ReturnType<Ledger["dispatch"]>>>`
        update run_requests request
        set status = 'dispatched', process = claim.process, attempt = request.attempt + 1,
          dispatched_at = coalesce(request.dispatched_at, now())
        from jsonb_populate_recordset(null::run_requests, ${jsonb(database, claims)}) claim
        where (request.run, request.sid, request.passage) = (claim.run, claim.sid, claim.passage)
          and (request.status = 'planned'
            or request.status = 'dispatched'
              and (request.process = claim.process or request.is_resumable))
        returning request.run, request.sid, request.passage, request.route, request.attempt,
          request.sealed_body`,
    answer: (answers, outcome, lease) =>
      lease === undefined
        ? storeAnswers(database, answers, outcome)
        : underLease(database, lease, (sql) => storeAnswers(sql, answers, outcome)),
  };
}

/**
 * Looks each request up by key, because the query planner has no statistics on these short-lived
 * rows.
 */
async function storeAnswers(
  sql: Queries,
  answers: readonly Answer[],
  outcome: RequestOutcome,
): Promise<void> {
  await sql`
    with taken as (
      select given.* from jsonb_populate_recordset(null::run_answers, ${jsonb(sql, answers)}) given,
        lateral (
          select status, task_count from run_requests
          where (run, sid, passage) = (given.run, given.sid, given.passage)
          offset 0 for no key update) request
      where status = ${outcome === "unsent" ? "planned" : "dispatched"} and place < task_count),
    ended as (
      update run_requests request set status = ${outcome}, sealed_body = null from taken
      where (request.run, request.sid, request.passage) = (taken.run, taken.sid, taken.passage)
        and place = ${END})
    insert into run_answers (run, sid, passage, place, sealed_body)
    select run, sid, passage, place, sealed_body from taken on conflict do nothing`;
}
