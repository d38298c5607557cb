// SPDX-License-Identifier: AGPL-3.0-or-later

/** Database queries that take the lease of a run and record the status of its hosts. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import type { Actor } from "./audit.ts";
import type { Queries } from "./database.ts";
import { addSecretHosts } from "./known_secrets.ts";
import { jsonb } from "./records.ts";

export type SshTarget = {
  ssh_port?: number;
  ssh_user?: string;
  soul_path?: string;
  ssh_provider?: string | null;
  ssh_host?: string | null;
  ssh_jump?: string | null;
  sudo?: boolean;
  sudo_user?: string | null;
};

export type MemberRow = {
  sid: string;
  role: string;
  covens: string[];
  traits: JsonObject;
  /** `null` until the agent has reported them. SSH hosts are queried again in each run. */
  facts: JsonObject | null;
  /** `null` for a host with an agent. */
  ssh_target: SshTarget | null;
};

/** The part of a run that an operator asked for, and its batches. */
export interface Selection {
  readonly limit_hosts?: readonly string[] | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly skip_tags?: readonly string[] | undefined;
  readonly skip_offline?: boolean | undefined;
  /** A number of hosts, or a percentage. */
  readonly batch?: string | undefined;
  readonly max_failures?: string | undefined;
}

/** The settings of a run that contain no secret, and are needed to show it or to end it. */
export interface RunOptions {
  readonly selection?: Selection | undefined;
  /** `drift` if a successful run that leaves out hosts or tasks makes them differ from the state. */
  readonly statusIfPartial?: "ready" | "drift";
  /** Whether a complete run brings the hosts into the state, and so ends their drift. */
  readonly converges?: boolean;
  /** Whether later drift checks use the input of a complete run. */
  readonly keepsInput?: boolean;
  /** Whether the run has all tasks, and all hosts but the offline ones that it skips. */
  readonly isWhole?: boolean;
  /** The input fields that the scenario declares, if the incarnation keeps the input. */
  readonly inputFields?: readonly string[];
  /** Of a dry run: the incarnation's last run at its start. Any later run outdates the result. */
  readonly checkedAfter?: string | null;
  /** Whether the incarnation was unlocked, and so stays unlocked if the run reaches no host. */
  readonly wasFree?: boolean;
  /** The runs whose journal entries this run has taken over. */
  readonly inheritsFrom?: readonly string[];
  /** Of a drift check: its input is not that of `converge`, so it cannot show that all is clean. */
  readonly hasOtherInput?: boolean;
  /** Of a drift check: who asked for it, and the incarnation's last run at that time. */
  readonly drift?: { readonly source: Actor["source"]; readonly lastRun: string | null };
}

export interface RunRow {
  readonly apply_id: string;
  readonly kind: "scenario" | "destroy" | "drift" | "upgrade" | "push" | "errand";
  readonly incarnation: string | null;
  /** Of a push: its destiny. */
  readonly service: string;
  readonly scenario: string;
  readonly commit: string;
  readonly is_dry: boolean;
  readonly sealed_order: string;
  readonly options: RunOptions;
  readonly epoch: number;
  readonly started_by: string | null;
  readonly started_at: Date;
}

export interface RunHost {
  readonly sid: string;
  readonly status: "success" | "failed" | "cancelled" | "orphaned" | "no_match" | "skipped";
  readonly error_summary: string | null;
  /** Whether a request of the run was sent to the host. */
  readonly was_reached: boolean;
}

/**
 * Takes a new lease if the run is free or already the holder's. The holder's older writes then fail
 * too.
 */
export async function takeRun(
  sql: Queries,
  run: string,
  holder: string,
  leaseMs: number,
): Promise<RunRow | undefined> {
  const [row] = await sql<RunRow[]>`
    update runs
    set driver = ${holder}, driver_until = now() + ${leaseMs} * interval '1 ms', epoch = epoch + 1
    where apply_id = ${run} and status = 'applying' and (driver_until <= now() or driver = ${holder})
    returning *`;
  return row;
}

export async function addRunHosts(
  sql: Queries,
  run: string,
  hosts: readonly MemberRow[],
): Promise<void> {
  const rows = hosts.map(({ sid, ssh_target }) => ({ sid, ssh_target }));
  await sql`
    insert into run_hosts (run, sid, ssh_target)
    select ${run}, sid, ssh_target from jsonb_populate_recordset(null::run_hosts, ${
    jsonb(sql, rows)
  })
    on conflict do nothing`;
  await addSecretHosts(sql, run, hosts.map(({ sid }) => sid));
}

/** Marks the hosts that a run could not reach as failed or skipped, each with its reason. */
export async function failRunHosts(
  sql: Queries,
  run: string,
  reasons: ReadonlyMap<string, string>,
  status: "failed" | "skipped" = "failed",
): Promise<void> {
  await sql`
    update run_hosts set status = ${status}, error_summary = value
    from jsonb_each_text(${
    jsonb(sql, Object.fromEntries(reasons))
  }) where run = ${run} and sid = key`;
}

/** Stores the final status of each host, and deletes the run's requests and replies. */
export async function closeRunHosts(
  sql: Queries,
  run: string,
  failure: "failed" | "cancelled",
): Promise<RunHost[]> {
  await sql`
    update run_hosts host set (status, passage, attempt, error_summary, failed_plan_index) = (
      select case when last.status in ('orphaned', 'dispatched') then 'orphaned'
          when fault.plan_index is not null or last.status = 'planned' then ${failure}
          when last.passage is null then 'no_match' else 'success' end,
        last.passage, last.attempt, fault.error, fault.plan_index
      from (select) one
      left join (
        select status, passage, attempt from run_requests where run = host.run and sid = host.sid
        order by passage desc limit 1) last on true
      left join (
        select plan_index, error from task_results
        where run = host.run and sid = host.sid and status in ('failed', 'timed_out')
        order by plan_index limit 1) fault on true)
    where run = ${run} and status = 'applying'`;
  await sql`delete from run_requests where run = ${run}`;
  return await sql<RunHost[]>`
    select sid, status, error_summary, coalesce(passage + attempt > 0, false) as was_reached
    from run_hosts where run = ${run} order by sid`;
}
