// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates and starts a run. Every error that can be detected in advance rejects the run before it
 * is stored.
 *
 * @module
 */

import { newUlid } from "../../../lib/base/ulid.ts";
import { Findings } from "../../destiny/finding.ts";
import { findSelectorFault } from "../../destiny/plan/journal_entry.ts";
import { outlineOf } from "../../destiny/plan/outline.ts";
import { validateRunSpec } from "../../destiny/plan/run.ts";
import type { Secrets } from "../../destiny/secrets.ts";
import type { Json } from "../../destiny/value.ts";
import type { Fleet } from "../fleet.ts";
import { problem } from "../problem.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { shownInput } from "../store/incarnations.ts";
import { entriesOf, type JournalRow, readJournal } from "../store/journal.ts";
import { addSecretHosts } from "../store/known_secrets.ts";
import { jsonb } from "../store/records.ts";
import { addRunHosts, failRunHosts, type RunOptions, type RunRow } from "../store/runs.ts";
import { fetchSecret } from "../run_secrets.ts";
import { loadRunSpec, type StoredRunSpec } from "./run_spec.ts";
import { PinnedSecrets } from "../ledger/pinned_secrets.ts";

/**
 * Validates a run. `isInputOnly` checks only the input, for when some hosts have no facts yet; the
 * driver then checks the rest.
 */
export async function validateStoredRunSpec(
  fleet: Fleet,
  actor: Actor,
  order: StoredRunSpec,
  isInputOnly: boolean,
  savedSecrets: Record<string, Json> = {},
): Promise<{ secrets: Secrets; pinned: PinnedSecrets }> {
  const { unit, orderWith } = await loadRunSpec(fleet.catalogue, order);
  const findings = new Findings();
  for (const { task: { action, node } } of outlineOf(unit.tasks).leaves) {
    if (action.kind === "module" && action.state === undefined && action.plugin === undefined) {
      findings.error(
        node.place,
        "module_unknown",
        `Cannot run module "${action.module}": pin its sha256 under "plugins" in service.yml or destiny.yml`,
      );
    }
  }
  findings.throwErrors();
  const pinned = new PinnedSecrets((path) => fetchSecret(fleet, path), savedSecrets);
  const references = new Map<string, boolean>();
  try {
    return await pinned.settle((secrets) => {
      validateRunSpec({
        ...orderWith(secrets),
        onReference: (path, isAllowed) => references.set(path, isAllowed),
      }, isInputOnly);
      return { secrets, pinned };
    });
  } finally {
    for (const [path, allowed] of references) {
      await writeAudit(fleet.sql, actor, "input.vault_resolved", {
        path,
        allowed,
        incarnation: order.operation?.name ?? null,
      });
    }
  }
}

/** A push sees only the entries of its hosts. @throws if an entry to close does not exist. */
async function readOwnJournal(sql: Queries, order: StoredRunSpec): Promise<JournalRow[]> {
  const { pin, operation, hosts, closes = [] } = order;
  const sids = new Set(hosts.map(({ sid }) => sid));
  const all = await readJournal(sql, pin.name, operation?.name ?? null);
  const rows = all.filter(({ sid }) => operation !== undefined || sids.has(sid));
  const fault = findSelectorFault(closes, entriesOf(rows));
  if (fault !== undefined) throw problem("validation-failed", fault);
  return rows;
}

/** A step in the transaction that stores a new run. It may throw to reject the run. */
export type Alongside = (sql: Queries, run: string) => Promise<unknown>;

/**
 * Stores a new run and returns its ID. `alongside` runs in the same transaction, and may throw to
 * reject the run. `savedSecrets` are the Vault values of the check that the run applies.
 */
export async function startRun(
  fleet: Fleet,
  actor: Actor,
  kind: RunRow["kind"],
  order: StoredRunSpec,
  alongside: (sql: Queries, run: string, secrets: Secrets) => Promise<unknown>,
  options: RunOptions = {},
  savedSecrets?: Record<string, Json>,
): Promise<string> {
  const { pin, operation, errand, selection, input, hosts, isDry } = order;
  const omitted = new Set(order.omitted).difference(new Set(order.offline));
  const { secrets, pinned } = await validateStoredRunSpec(
    fleet,
    actor,
    { ...order, pending: [], stopsAtFailures: true },
    hosts.some(({ facts }) => facts === null),
    savedSecrets,
  );
  const [run, { seal }] = [newUlid(), fleet];
  await fleet.sql.begin(async (sql) => {
    await alongside(sql, run, secrets);
    const pending = errand || kind === "destroy" ? [] : await readOwnJournal(sql, order);
    const inheritsFrom = [...new Set(pending.map(({ run }) => run))];
    await sql`
      insert into runs (apply_id, kind, incarnation, service, scenario, ref, commit, is_dry, input,
        sealed_order, sealed_secrets, started_by, waiting, options)
      values (${run}, ${kind}, ${operation?.name ?? null}, ${pin.name}, ${
      operation?.scenario ?? errand?.module ?? ""
    },
        ${pin.ref}, ${pin.commit}, ${isDry}, ${jsonb(sql, shownInput(input, secrets))},
        ${seal.closeJson(`${run} order`, { ...order, pending, stopsAtFailures: true })}, ${
      seal.closeJson(`${run} secrets`, pinned.values)
    },
        ${actor.aid}, 'starting', ${jsonb(sql, { ...options, selection, inheritsFrom })})`;
    await addRunHosts(sql, run, hosts.filter(({ sid }) => !omitted.has(sid)));
    // A task may be delegated to a host that the run leaves out.
    if (omitted.size > 0) await addSecretHosts(sql, run, [...omitted]);
    if (order.offline?.length) {
      const reasons = new Map(order.offline.map((sid) => [sid, "The agent is offline"]));
      await failRunHosts(sql, run, reasons, "skipped");
    }
  });
  fleet.newRuns.ring();
  return run;
}
