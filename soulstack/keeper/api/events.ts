// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Streams the progress of a run as server-sent events. The events are read from the database, so
 * any Keeper instance can serve all of them at any time. Events never contain program output.
 *
 * @module
 */

import * as z from "zod";
import { systemClock } from "../../../lib/base/clock.ts";
import { authenticate } from "../access/caller.ts";
import { Grant } from "../access/grant.ts";
import { APPLY_ID, NAME } from "../operations/fields.ts";
import { getRun } from "../operations/runs.ts";
import { problem } from "../problem.ts";
import { type AuthenticatedCall, checkInput } from "./perform.ts";

/** The event routes, with the permission that each needs. */
export const EVENT_ROUTES = {
  "/v1/incarnations/{name}/runs/{apply_id}/events": "incarnation.history",
  "/v1/push/{apply_id}/events": "push.read",
};

const KEY = z.object({ name: NAME.optional(), apply_id: APPLY_ID });
const POLL_MS = 250;
const QUIET_POLL_MS = 1000;
const COMMENT_MS = 30_000;
/** Shorter waits are not reported. */
const QUIET_MS = 2000;
const BATCH = 1000;
const ENDS: Readonly<Record<string, string>> = {
  success: "apply.completed",
  cancelled: "apply.cancelled",
};

async function* generateEvents(
  { sql, tokens, caller, signal }: AuthenticatedCall,
  request: Request,
  apply_id: string,
  after: string,
): AsyncGenerator<string> {
  const event = (kind: string, fields: object) =>
    `event: ${kind}\ndata: ${JSON.stringify({ apply_id, kind, ...fields })}\n\n`;
  yield event("apply.started", {});
  let [reason, lastSentMs] = [null, Date.now()];
  while (!signal.aborted) {
    // End the stream if the caller's permissions changed, so that the client is authorized again.
    if (JSON.stringify(await authenticate(sql, tokens, request)) !== JSON.stringify(caller)) return;
    // Read the status before the results: once the status is final, all results are stored.
    const [run] = await sql`select status, waiting from runs where apply_id = ${apply_id}`;
    if (run === undefined) return;
    const tasks =
      await sql`select id, sid, plan_index, name, module, status, error_code, null as note
      from task_results where run = ${apply_id} and id > ${after}
      union all select id, sid, null, name, null, null, null, note
      from task_progress where run = ${apply_id} and id > ${after}
      order by id limit ${BATCH}`;
    for (const { id, sid, plan_index, name, module, status, error_code: code, note } of tasks) {
      [after, lastSentMs] = [id, Date.now()];
      if (note !== null) {
        yield `id: ${id}\n${event("task.progress", { sid, name, note })}`;
        continue;
      }
      yield `id: ${id}\n` +
        event("task.executed", {
          sid,
          name,
          task_idx: plan_index,
          task_status: status,
          error: code ? { code, module } : undefined,
        });
    }
    if (tasks.length === BATCH) continue;
    if (run.status !== "applying") return yield event(ENDS[run.status] ?? "apply.failed", {});
    if (run.waiting !== reason && Date.now() - lastSentMs > QUIET_MS) {
      reason = run.waiting;
      if (reason) yield event("apply.waiting", { reason });
    } else if (Date.now() - lastSentMs > COMMENT_MS) {
      lastSentMs = Date.now();
      yield ":\n\n";
    }
    await systemClock.sleep(Date.now() - lastSentMs > QUIET_MS ? QUIET_POLL_MS : POLL_MS, signal);
  }
}

/** Streams a run's events. A client resumes an interrupted stream with `Last-Event-ID`. */
export async function streamEvents(
  admitted: AuthenticatedCall,
  request: Request,
  given: object,
): Promise<Response> {
  const { sql, caller, fleet } = admitted;
  const { name, apply_id } = checkInput(KEY, given);
  const [run] = await sql`select incarnation from runs where apply_id = ${apply_id}`;
  const key = { apply_id, name: name ?? run?.incarnation ?? undefined };
  await getRun({
    sql,
    grant: new Grant(sql, caller.permissions, key.name ? "incarnation.history" : "push.read"),
  }, key);
  const after = request.headers.get("last-event-id") || "0";
  if (!/^\d{1,18}$/.test(after)) {
    throw problem("malformed-request", "Last-Event-ID must be the id of an event");
  }
  const left = new AbortController();
  const signal = AbortSignal.any([admitted.signal, left.signal]);
  const texts = generateEvents({ ...admitted, signal }, request, apply_id, after);
  const body = new ReadableStream<Uint8Array>({
    async pull(stream) {
      const next = await texts.next().catch((error) =>
        fleet.log.debug("events ended early", { run: apply_id, error })
      );
      if (next?.done === false) stream.enqueue(new TextEncoder().encode(next.value));
      else stream.close();
    },
    cancel: () => left.abort(),
  });
  return new Response(body, {
    headers: { "content-type": "text/event-stream", "x-accel-buffering": "no" },
  });
}
