// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Ends a run in one transaction. On success it stores the new state, history, status and audit
 * event together. On failure it locks the incarnation (service instance).
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { newUlid } from "../../../lib/base/ulid.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { formatFinding } from "../../destiny/finding.ts";
import { changedFields, storedInputAfter } from "../../destiny/input/stored.ts";
import type { Secrets } from "../../destiny/secrets.ts";
import type { Traced } from "../../destiny/input/references.ts";
import { toJson } from "../../destiny/value.ts";
import { stateOf, storedInputOf, valuesOf } from "./input.ts";
import { readErrandResult } from "./errand_result.ts";
import { markUnchecked, recordDrift } from "./drift_report.ts";
import { writeAudit } from "../store/audit.ts";
import type { Database, Queries } from "../store/database.ts";
import {
  ANY_STATUS,
  conceal,
  getIncarnation,
  type Incarnation,
  releaseIncarnation,
} from "../store/incarnations.ts";
import { markSecretsComplete } from "../store/known_secrets.ts";
import { jsonb, storableText } from "../store/records.ts";
import { underLease } from "../store/run_ledger.ts";
import { closeRunHosts, type RunHost, type RunRow } from "../store/runs.ts";
import type { RunOutcome } from "../ledger/driver.ts";
import type { Seal } from "../ledger/seal.ts";
import type { StoredRunSpec } from "./run_spec.ts";

export type Ending = RunOutcome | { readonly kind: "fault"; readonly reason: string };

const MAX_NAMED_HOSTS = 20;
const SAVED_CHECKS = 10;
const UNHARMED = ["success", "no_match", "skipped"];
const EVENTS: Partial<Record<RunRow["kind"], string>> = {
  push: "push.completed",
  errand: "errand.completed",
  destroy: "incarnation.destroy_completed",
};

/** Stores an incarnation's new state and its history entry. No other function writes states. */
export async function commitState(
  sql: Queries,
  seal: Seal,
  run: Pick<RunRow, "apply_id" | "incarnation" | "scenario" | "kind" | "commit" | "started_by">,
  state: Traced,
  secrets: Secrets,
): Promise<void> {
  const { shown, sealed } = conceal(
    seal,
    `${run.incarnation} state`,
    toJson(state.value) as JsonObject,
    secrets,
    state,
  );
  const isMigration = run.kind === "upgrade";
  await sql`
    with noted as (
      insert into state_history
        (history_id, incarnation, run, scenario, is_migration, state_before, state_after, changed_by)
      select ${newUlid()}, name, last_run, ${run.scenario}, ${isMigration}, state,
        ${jsonb(sql, shown)}, ${run.started_by}
      from incarnations where name = ${run.incarnation} and last_run = ${run.apply_id}
      returning incarnation, state_after)
    update incarnations set state = state_after, sealed_state = ${sealed}, commit = ${run.commit},
      drift = case when ${isMigration} then '{}' else drift end,
      drift_check = case when not ${isMigration} then drift_check end
    from noted where name = incarnation`;
  await releaseIncarnation(sql, run.incarnation ?? "");
}

async function reasonOf(
  sql: Queries,
  run: string,
  ending: Ending,
  failed: readonly RunHost[],
): Promise<string | null> {
  if (ending.kind === "fault") return ending.reason;
  if (ending.kind === "lock" && ending.faults.length > 0) {
    return ending.faults.map(formatFinding).join("\n");
  }
  const others = failed.length > 1 ? ` (${failed.length} hosts failed)` : "";
  if (ending.kind === "commit") return failed[0] ? `${failed[0].error_summary}${others}` : null;
  const [first] = await sql`
    select sid, name, error from task_results
    where run = ${run} and status in ('failed', 'timed_out') order by id limit 1`;
  return `Task "${first?.name}" failed on ${first?.sid}${others}: ${first?.error}`;
}

/** Notes that a run has brought only some hosts or tasks into a new state. */
async function markDrift(
  sql: Queries,
  { apply_id, incarnation, scenario }: RunRow,
  details: { reason: string; skipped_hosts?: readonly string[] },
) {
  // With drift of several causes, no single scenario but a converging one repairs all of it.
  await sql`
    update incarnations set drift = case when drift is null or drift ->> 'scenario' = ${scenario}
      then ${jsonb(sql, { apply_id, scenario, ...details })}
      else drift - 'scenario' || ${jsonb(sql, details.skipped_hosts ? details : {})} end
    where name = ${incarnation}`;
}

/** Keeps the input of a run for later runs, if its scenario does, and notes the `changed` fields. */
async function storeInput(
  sql: Queries,
  seal: Seal,
  row: RunRow,
  before: Incarnation,
  changed: readonly string[],
  secrets: Secrets,
): Promise<void> {
  const { apply_id, scenario, options: { keepsInput, inputFields } } = row;
  const run = keepsInput
    ? {
      scenario,
      input: valuesOf(seal.openJson<StoredRunSpec>(`${apply_id} order`, row.sealed_order).input),
      fields: inputFields ?? Object.keys(before.appliedInput),
    }
    : undefined;
  const { applied, newerState } = storedInputAfter(storedInputOf(before), changed, run);
  const { shown, sealed } = conceal(
    seal,
    `${before.name} applied input`,
    toJson(applied) as JsonObject,
    secrets,
  );
  await sql`
    update incarnations set applied_input = ${jsonb(sql, shown)}, sealed_input = ${sealed},
      newer_state = ${[...newerState]}
    where name = ${before.name}`;
}

/**
 * Releases the incarnation after a run that left out hosts, tasks or open work. Keeps its state. If
 * only offline hosts are missing, the input counts, so that the next run does not undo it.
 */
async function endPartialRun(
  sql: Queries,
  seal: Seal,
  row: RunRow,
  ending: Ending,
  hosts: readonly RunHost[],
): Promise<void> {
  const { apply_id, incarnation, options: { isWhole, keepsInput, statusIfPartial } } = row;
  await sql`update runs set is_partial = true where apply_id = ${apply_id}`;
  const storesInput = ending.kind === "commit" && isWhole && keepsInput;
  if (storesInput) {
    const before = await getIncarnation(sql, seal, incarnation ?? "", ANY_STATUS);
    await storeInput(sql, seal, row, before, [], ending.secrets);
  }
  if (statusIfPartial !== "ready") {
    const skipped = hosts.filter(({ status }) => status === "skipped").map(({ sid }) => sid);
    const reason = storesInput
      ? `The input is stored, but the run skipped these offline hosts: ${listedNames(skipped)}`
      : "The run left out hosts or tasks";
    await markDrift(sql, row, { reason, ...skipped.length > 0 && { skipped_hosts: skipped } });
  }
  await releaseIncarnation(sql, incarnation ?? "");
}

/** Ends the drift that a complete run has repaired, and keeps its input for later runs. */
async function recordCompleteRun(
  sql: Queries,
  seal: Seal,
  row: RunRow,
  state: Traced,
  secrets: Secrets,
): Promise<void> {
  const { scenario, options: { converges = false } } = row;
  const before = await getIncarnation(sql, seal, row.incarnation ?? "", ANY_STATUS);
  const changed = changedFields(stateOf(before), state);
  await storeInput(sql, seal, row, before, changed, secrets);
  await sql`
    update incarnations
    set drift = case when ${converges} or drift ->> 'scenario' = ${scenario} then null else drift end,
      drift_check = case when not ${converges || changed.length > 0} then drift_check end
    where name = ${before.name}`;
  if (converges) await markSecretsComplete(sql, row);
}

/** Deletes the oldest saved checks, which a schedule would otherwise pile up. */
async function limitSavedChecks(sql: Queries, { incarnation, kind }: RunRow): Promise<void> {
  await sql`
    update runs set sealed_order = null, sealed_secrets = null where apply_id in (
      select apply_id from runs
      where incarnation = ${incarnation} and sealed_order is not null and is_dry and kind = ${kind}
        and status <> 'applying'
      order by started_at desc offset ${SAVED_CHECKS})`;
}

/** A drift result does not hold after a run that reached a host, or left open journal entries. */
async function outdateDriftCheck(sql: Queries, name: string, hasReached: boolean): Promise<void> {
  await sql`
    update incarnations set drift_check = null
    where name = ${name} and drift_check is not null and (${hasReached}
      or drift_check = 'clean' and exists (select from pending_tasks where incarnation = name))`;
}

async function canStayUnlocked(sql: Queries, { apply_id, options }: RunRow): Promise<boolean> {
  return options.wasFree === true &&
    (await sql`select from run_requests where run = ${apply_id} limit 1`).count === 0;
}

async function lockIncarnation(
  sql: Queries,
  { apply_id, incarnation, scenario, kind }: RunRow,
  reason: string,
  failed: readonly RunHost[],
): Promise<void> {
  const failed_hosts = failed.slice(0, MAX_NAMED_HOSTS).map(({ sid }) => sid);
  const details = { apply_id, scenario, reason, failed_hosts };
  await sql`
    update incarnations set status = ${kind === "destroy" ? "destroy_failed" : "error_locked"},
      status_details = ${jsonb(sql, details)}, updated_at = now()
    where name = ${incarnation} and last_run = ${apply_id}`;
}

/** Ends a run and returns the `result` label for its metrics. */
export function endRun(
  database: Database,
  seal: Seal,
  row: RunRow,
  ending: Ending,
): Promise<"ok" | "failed" | "locked"> {
  const { apply_id: run, epoch, incarnation, scenario, kind } = row;
  return underLease(database, { run, epoch }, async (sql) => {
    const [now] = await sql`select cancel_requested from runs where apply_id = ${run}`;
    const failure = now?.cancel_requested ? "cancelled" : "failed";
    const result = kind === "errand" ? await readErrandResult(sql, seal, row) : undefined;
    const journal = ending.kind === "lock" ? ending.journal : undefined;
    // A refused run has sent requests only in check mode.
    const isUntouched = journal === "refused"
      ? row.options.wasFree === true
      : ending.kind === "fault" && await canStayUnlocked(sql, row);
    const hosts = await closeRunHosts(sql, run, failure);
    const hasReached = journal !== "refused" && hosts.some(({ was_reached }) => was_reached);
    const failed = hosts.filter(({ status }) => !UNHARMED.includes(status));
    const cause = await reasonOf(sql, run, ending, failed);
    const reason = cause === null ? null : result?.error_message ?? cause;
    const hasApplied = journal !== "refused" && hosts.some(({ status }) => status === "success");
    const isPartial = kind === "push" && failure === "failed" && hasApplied;
    const status = reason === null ? "success" : isPartial ? "partial_failed" : failure;
    const holds = incarnation !== null && !row.is_dry;
    const staysFree = isUntouched || journal === "open" && row.options.wasFree && !hasReached;
    const locks = holds && reason !== null && !staysFree;
    const isSaved = row.is_dry && incarnation !== null && reason === null;
    await sql`
      update runs set status = ${status}, error = ${reason && storableText(reason)}, waiting = null,
        finished_at = now(), result = ${result ? jsonb(sql, result) : null},
        sealed_secrets = case when ${isSaved} then sealed_secrets end,
        sealed_order = case when ${locks || isSaved} then sealed_order end
      where apply_id = ${run}`;
    if (isSaved) await limitSavedChecks(sql, row);
    if (holds) await outdateDriftCheck(sql, incarnation, hasReached);
    const { statusIfPartial, keepsInput, wasFree } = row.options;
    // After a failed creation, the hosts are not in the desired state even if none was reached.
    if (locks && (hasReached || !wasFree) && (statusIfPartial !== "ready" || keepsInput)) {
      await markDrift(sql, row, { reason: "The run failed, and may have changed only some hosts" });
    }
    if (locks) await lockIncarnation(sql, row, reason, failed);
    else if (isUntouched) await releaseIncarnation(sql, incarnation ?? "");
    else if (kind === "destroy" && reason === null) {
      await sql`delete from incarnations where name = ${incarnation} and last_run = ${run}`;
    } else if (ending.kind === "commit" && ending.state !== undefined) {
      const state = {
        value: ending.state,
        references: ending.references ?? [],
        secretPaths: ending.secretPaths,
      };
      await recordCompleteRun(sql, seal, row, state, ending.secrets);
      await commitState(sql, seal, row, state, ending.secrets);
    } else if (holds) await endPartialRun(sql, seal, row, ending, hosts);
    else if (kind === "drift") {
      if (reason === null || failed.length > 0) await recordDrift(sql, row, reason === null);
      else await markUnchecked(sql, incarnation ?? "");
    } else if (kind === "errand") {
      // Only the errand's own result is masked, and these rows can quote a program's output.
      await sql`delete from task_results where run = ${run}`;
      await sql`update run_hosts set error_summary = null where run = ${run}`;
    }
    const event = EVENTS[kind] ?? "incarnation.run_completed";
    await writeAudit(sql, { aid: row.started_by, source: "keeper_internal" }, event, {
      incarnation,
      scenario,
      status,
      dry_run: row.is_dry,
      hosts: hosts.length,
      failed_hosts: failed.length,
    }, run);
    return reason === null ? "ok" : locks ? "locked" : "failed";
  });
}
