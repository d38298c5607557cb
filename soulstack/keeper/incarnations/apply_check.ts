// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies a check (a dry run) as a saved plan: with its commits, input, secrets, hosts, facts and
 * time, so that the hosts get the requests that it showed.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import type { Json } from "../../destiny/value.ts";
import type { Fleet } from "../fleet.ts";
import { listMembers } from "../hosts/members.ts";
import { valuesBeforeWrites } from "../ledger/pinned_secrets.ts";
import { problem } from "../problem.ts";
import type { StoredRunSpec } from "../runs/run_spec.ts";
import { startRun } from "../runs/start.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { FREE, getIncarnation, type Incarnation, takeIncarnation } from "../store/incarnations.ts";
import { readJournal } from "../store/journal.ts";
import type { MemberRow } from "../store/runs.ts";
import { optionsOf } from "./operate.ts";

function outdated(check: string, reason: string): Error {
  return problem("check-outdated", `Cannot apply check ${check}, because ${reason}: check again`);
}

async function readCheck({ sql, seal }: Fleet, { name, last_run }: Incarnation, check: string) {
  const [row] = await sql`
    select scenario, is_dry, status, options, sealed_order, sealed_secrets,
      exists (select from task_results where run = apply_id and module = 'core.vault.kv-present'
        and status not in ('ok', 'skipped')) as writes_secrets
    from runs where apply_id = ${check} and incarnation = ${name} and former_covens is null`;
  if (row === undefined) throw problem("not-found", `There is no run ${check} of "${name}"`);
  if (!row.is_dry || row.status !== "success") {
    const fault = row.is_dry ? `has the status ${row.status}` : "is not a dry run";
    throw problem(
      "conflict",
      `Only a dry run that succeeded can be applied, but ${check} ${fault}`,
    );
  }
  const { checkedAfter } = row.options;
  if (checkedAfter !== undefined && checkedAfter !== last_run) {
    throw outdated(check, `run ${last_run} has used "${name}" since`);
  }
  if (row.sealed_order === null || checkedAfter === undefined) {
    throw outdated(check, "it is no longer saved");
  }
  const secrets = seal.openJson<Record<string, Json>>(`${check} secrets`, row.sealed_secrets);
  return {
    scenario: String(row.scenario),
    order: seal.openJson<StoredRunSpec>(`${check} order`, row.sealed_order),
    // The check has not generated the secrets that the run will, and has read Vault without them.
    secrets: row.writes_secrets ? valuesBeforeWrites(secrets) : secrets,
  };
}

/** Hosts and the journal change without a run. Facts do not count: they change all the time. */
async function requireUnchanged(sql: Queries, check: string, order: StoredRunSpec, name: string) {
  const withoutFacts = (hosts: MemberRow[]) => hosts.map(({ facts: _, ...host }) => host);
  if (!isDeepStrictEqual(withoutFacts(await listMembers(sql, name)), withoutFacts(order.hosts))) {
    throw outdated(check, `the hosts of "${name}", or their covens or traits, have changed since`);
  }
  const journal = await readJournal(sql, order.pin.name, name);
  if (JSON.stringify(journal) !== JSON.stringify(order.pending)) {
    throw outdated(check, `the journal of "${name}" has changed since`);
  }
}

/** Starts the run that a check has shown. Throws if the incarnation has changed since the check. */
export async function applyCheck(
  fleet: Fleet,
  actor: Actor,
  name: string,
  check: string,
): Promise<{ apply_id: string; scenario: string }> {
  const incarnation = await getIncarnation(fleet.sql, fleet.seal, name, FREE);
  const { scenario, order, secrets } = await readCheck(fleet, incarnation, check);
  const apply_id = await startRun(
    fleet,
    actor,
    "scenario",
    { ...order, isDry: false },
    async (sql, run) => {
      await takeIncarnation(sql, fleet.seal, incarnation, run, "applying");
      await requireUnchanged(sql, check, order, name);
      await writeAudit(sql, actor, "incarnation.scenario_started", {
        incarnation: name,
        scenario,
        dry_run: false,
        check,
        close_entries: order.closes,
        ...order.selection,
      }, run);
    },
    { ...await optionsOf(fleet, incarnation, order, scenario), wasFree: true },
    secrets,
  );
  return { apply_id, scenario };
}
