// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The operator actions on an incarnation (service instance): run a scenario, rerun, cancel, unlock
 * and destroy.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { SourceError } from "../../destiny/finding.ts";
import { CONVERGE } from "../../destiny/input/stored.ts";
import { CHANNELS } from "../cluster/channels.ts";
import type { Fleet } from "../fleet.ts";
import { listMembers } from "../hosts/members.ts";
import { problem } from "../problem.ts";
import { changedInputOf, isOtherInput, keepsInputOf, secretPathsOf } from "../runs/input.ts";
import { getScenario, type StoredRunSpec } from "../runs/run_spec.ts";
import { narrowRun } from "../runs/selection.ts";
import { type Alongside, startRun } from "../runs/start.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import {
  FREE,
  getIncarnation,
  type Incarnation,
  LOCKED,
  releaseIncarnation,
  takeIncarnation,
} from "../store/incarnations.ts";
import type { RunOptions, Selection } from "../store/runs.ts";

/** Builds the specification of a run. Resolves the ref again, because a branch may have moved. */
async function buildRunSpec(
  { catalogue, sql }: Fleet,
  incarnation: Incarnation,
  scenario: string,
  input: object,
  isDry = false,
): Promise<StoredRunSpec> {
  const { name, service, ref, spec, state, references, hidden } = incarnation;
  const version = incarnation.state_schema_version;
  const pin = await catalogue.pinService(service, ref);
  const definition = await catalogue.service(pin);
  const { stateVersion } = definition;
  if (stateVersion !== version) {
    throw problem(
      "validation-failed",
      `The state of "${name}" has schema version ${version}, but the service at "${ref}" now uses version ${stateVersion}: upgrade the incarnation first`,
    );
  }
  const secretPaths = secretPathsOf(incarnation, definition);
  return {
    pin,
    isDry,
    input: input as JsonObject,
    operation: { name, scenario, spec, state, references, secretPaths, hidden },
    hosts: await listMembers(sql, name),
    nowMs: Date.now(),
  };
}

interface ScenarioOptions extends Selection {
  readonly input?: object | undefined;
  readonly input_version?: string | undefined;
  readonly reuse_input?: boolean | undefined;
  readonly close_entries?: readonly string[] | undefined;
  readonly dry_run?: boolean | undefined;
}

/**
 * Builds the specification of a run that an operator asks for. The input of `converge` is always a
 * change of the input that the incarnation has.
 */
export async function buildRequestedSpec(
  fleet: Fleet,
  incarnation: Incarnation,
  scenario: string,
  { input = {}, input_version: version, reuse_input = false, dry_run = false }: ScenarioOptions,
): Promise<StoredRunSpec> {
  const order = await buildRunSpec(fleet, incarnation, scenario, input, dry_run);
  if (scenario !== CONVERGE && !reuse_input && version === undefined) return order;
  const unit = getScenario(await fleet.catalogue.service(order.pin), scenario);
  return {
    ...order,
    input: changedInputOf(fleet.seal, incarnation, unit, { changes: order.input, version }),
  };
}

/**
 * A partial run stores no state, and its input only if it skips nothing but offline hosts. So some
 * hosts differ from what is stored if the run changes either. In a service without `converge`,
 * nothing but its other scenarios can end drift.
 * `incarnation` is absent for the run that creates it.
 */
export async function optionsOf(
  { catalogue }: Fleet,
  incarnation: Incarnation | undefined,
  order: StoredRunSpec,
  scenario: string,
): Promise<RunOptions> {
  const service = await catalogue.service(order.pin);
  const unit = getScenario(service, scenario);
  const { stateChanges, input } = unit;
  const keepsInput = incarnation === undefined || keepsInputOf(incarnation, unit);
  const changesInput = keepsInput && incarnation && isOtherInput(incarnation, input, order.input);
  const { omitted = [], offline = [], selection: { tags, skip_tags } = {} } = order;
  return {
    keepsInput,
    isWhole: !tags && !skip_tags && omitted.length === offline.length,
    ...keepsInput && { inputFields: [...input.keys()] },
    converges: keepsInput || !service.scenarios.has(CONVERGE),
    statusIfPartial: stateChanges.length > 0 || changesInput ? "drift" : "ready",
  };
}

/** A dry run changes nothing, so it does not lock the incarnation and may run on a locked one. */
export async function runScenario(
  fleet: Fleet,
  actor: Actor,
  name: string,
  scenario: string,
  options: ScenarioOptions = {},
  alongside?: Alongside,
): Promise<string> {
  const { dry_run = false, close_entries } = options;
  const incarnation = await getIncarnation(
    fleet.sql,
    fleet.seal,
    name,
    dry_run ? [...FREE, ...LOCKED] : FREE,
  );
  const requested = await buildRequestedSpec(fleet, incarnation, scenario, options);
  const order = await narrowRun(fleet, { ...requested, closes: close_entries }, options);
  return await startRun(fleet, actor, "scenario", order, async (sql, run) => {
    await alongside?.(sql, run);
    if (!dry_run) await takeIncarnation(sql, fleet.seal, incarnation, run, "applying");
    await writeAudit(sql, actor, "incarnation.scenario_started", {
      incarnation: name,
      scenario,
      dry_run,
      close_entries,
      ...order.selection,
    }, run);
  }, {
    ...await optionsOf(fleet, incarnation, order, scenario),
    ...dry_run ? { checkedAfter: incarnation.last_run } : { wasFree: true },
  }).catch((error) => explainUncreated(fleet, incarnation, scenario, error));
}

/** Rethrows the refusal of a run, with its likely cause if the creation has never succeeded. */
export async function explainUncreated(
  { sql }: Fleet,
  { name, created_scenario, state, last_run }: Incarnation,
  scenario: string,
  error: unknown,
): Promise<never> {
  const hasTried = created_scenario !== null && created_scenario !== scenario && last_run !== null;
  if (!(error instanceof SourceError) || !hasTried || Object.keys(state).length > 0) throw error;
  const history = await sql`
    select from state_history where incarnation = ${name} and not is_migration limit 1`;
  if (history.count > 0) throw error;
  const advice =
    `"${name}" has no state, because its creation has not succeeded: run "${created_scenario}" again, with its stored input (--reuse-input)`;
  throw new SourceError(
    error.findings.map((finding) =>
      finding.inputPath ? finding : { ...finding, message: `${finding.message}; ${advice}` }
    ),
  );
}

/**
 * Reruns the scenario, input, limit and tags of the run that locked the incarnation, with current
 * sources, hosts and secrets.
 */
export async function rerunLast(
  fleet: Fleet,
  actor: Actor,
  name: string,
  reason: string,
  skipsOffline?: boolean,
): Promise<string> {
  const incarnation = await getIncarnation(fleet.sql, fleet.seal, name, ["error_locked"]);
  const { last_run } = incarnation;
  const [last] = await fleet
    .sql`select scenario, sealed_order from runs where apply_id = ${last_run}`;
  if (!last?.sealed_order) {
    throw problem(
      "rerun-input-unavailable",
      `The input of run ${last_run} is no longer kept: unlock "${name}" and run the scenario`,
    );
  }
  const { input, selection = {} } = fleet.seal.openJson<StoredRunSpec>(
    `${last_run} order`,
    last.sealed_order,
  );
  const order = await narrowRun(
    fleet,
    await buildRunSpec(fleet, incarnation, last.scenario, input),
    { ...selection, skip_offline: skipsOffline ?? selection.skip_offline },
  );
  return await startRun(fleet, actor, "scenario", order, async (sql, run) => {
    await takeIncarnation(sql, fleet.seal, incarnation, run, "applying");
    await sql`update runs set sealed_order = null where apply_id = ${last_run}`;
    await writeAudit(sql, actor, "incarnation.rerun_last", {
      incarnation: name,
      scenario: last.scenario,
      reason,
    }, run);
  }, await optionsOf(fleet, incarnation, order, last.scenario));
}

export function unlock(
  fleet: Fleet,
  actor: Actor,
  name: string,
  reason: string,
): Promise<
  { previous_status: string; status: string; unlocked_by_aid: string | null; unlocked_at: Date }
> {
  return fleet.sql.begin(async (sql) => {
    const { status: previous_status, last_run } = await getIncarnation(
      sql,
      fleet.seal,
      name,
      LOCKED,
    );
    const status = await releaseIncarnation(sql, name);
    await sql`update runs set sealed_order = null where apply_id = ${last_run}`;
    await writeAudit(sql, actor, "incarnation.unlocked", {
      incarnation: name,
      previous_status,
      reason,
    }, last_run ?? undefined);
    return {
      previous_status,
      status,
      unlocked_by_aid: actor.aid,
      unlocked_at: new Date(),
    };
  });
}

/**
 * Destroys an incarnation, and returns the ID of its `destroy` run if one was started. With
 * `isRowsOnly`, only deletes the database rows, which needs neither Git nor the hosts.
 */
export async function destroyIncarnation(
  fleet: Fleet,
  actor: Actor,
  name: string,
  isRowsOnly: boolean,
): Promise<string | undefined> {
  if (!isRowsOnly) {
    const incarnation = await getIncarnation(fleet.sql, fleet.seal, name, [
      ...FREE,
      "destroy_failed",
    ]);
    const order = await buildRunSpec(fleet, incarnation, "destroy", {});
    const { lifecycle, scenarios } = await fleet.catalogue.service(order.pin);
    if (lifecycle.destroys && !scenarios.has("destroy")) {
      throw problem(
        "validation-failed",
        `Service "${incarnation.service}" has no scenario "destroy": allow_destroy removes the incarnation and leaves its hosts as they are`,
      );
    }
    if (lifecycle.destroys) {
      return await startRun(fleet, actor, "destroy", order, async (sql, run) => {
        await takeIncarnation(sql, fleet.seal, incarnation, run, "destroying");
        await writeAudit(sql, actor, "incarnation.destroy_started", { incarnation: name }, run);
      });
    }
  }
  await fleet.sql.begin(async (sql) => {
    await getIncarnation(sql, fleet.seal, name, [...FREE, ...LOCKED]);
    await sql`delete from incarnations where name = ${name}`;
    await sql`
      update runs set sealed_order = null, sealed_secrets = null
      where incarnation = ${name} and sealed_order is not null and status <> 'applying'`;
    await writeAudit(sql, actor, "incarnation.destroy_completed", {
      incarnation: name,
      rows_only: true,
    });
  });
  return undefined;
}

export async function cancelRun(fleet: Fleet, actor: Actor, run: string): Promise<void> {
  await fleet.sql.begin(async (sql) => {
    const [row] = await sql`
      update runs set cancel_requested = true where apply_id = ${run} returning status, incarnation, kind`;
    if (row === undefined) throw problem("not-found", `There is no run ${run}`);
    if (row.status !== "applying") {
      throw problem("conflict", `Cannot cancel run ${run}: it has already ended`);
    }
    await writeAudit(
      sql,
      actor,
      row.kind === "errand" ? "errand.cancelled" : "incarnation.run_cancelled",
      { incarnation: row.incarnation },
      run,
    );
  });
  fleet.signals.send(CHANNELS.review, run);
}
