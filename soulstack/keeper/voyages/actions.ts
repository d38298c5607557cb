// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the action of a voyage, and starts its run for one host or incarnation. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { CONVERGE } from "../../destiny/input/stored.ts";
import type { Secrets } from "../../destiny/secrets.ts";
import { checkErrand, type Errand } from "../errands/errand.ts";
import { startErrand } from "../runs/start_errand.ts";
import type { Fleet } from "../fleet.ts";
import { chooseMembers, listOffline } from "../hosts/members.ts";
import { startDriftCheck } from "../incarnations/drift.ts";
import { buildRequestedSpec, runScenario } from "../incarnations/operate.ts";
import { problem } from "../problem.ts";
import type { StoredRunSpec } from "../runs/run_spec.ts";
import { type Alongside, startRun, validateStoredRunSpec } from "../runs/start.ts";
import type { Pin } from "../sources/catalogue.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import { ANY_STATUS, getIncarnation } from "../store/incarnations.ts";
import type { MemberRow } from "../store/runs.ts";
import type { Recipe } from "./recipe.ts";

export interface Action {
  readonly recipe: Recipe;
  readonly input: JsonObject;
  /** The commit of the destiny of a push. */
  readonly pin: Pin | null;
}

const DEFAULT_TIMEOUT_SECONDS = 300;

function errandOf({ recipe, input }: Action): Errand {
  const { module = "", timeout_seconds = DEFAULT_TIMEOUT_SECONDS } = recipe;
  return { module, params: input, timeoutSeconds: timeout_seconds };
}

function pushOf({ recipe, input }: Action, pin: Pin, hosts: MemberRow[]): StoredRunSpec {
  const { tags, skip_tags, batch, dry_run = false } = recipe;
  // With `batch`, a failed run marks its host as unfinished.
  return {
    pin,
    input,
    hosts,
    isDry: dry_run,
    nowMs: Date.now(),
    selection: { tags, skip_tags, batch },
  };
}

/** Resolves the destiny of a push to a commit. */
export async function pinAction(fleet: Fleet, recipe: Recipe, input: JsonObject): Promise<Action> {
  const [name, ref = ""] = recipe.destiny?.split(/@(.*)/s) ?? [];
  return { recipe, input, pin: name ? await fleet.catalogue.pinDestiny(name, ref) : null };
}

/** Whether the service of an incarnation has the scenario that a drift check runs. */
async function isCheckable({ sql, catalogue }: Fleet, name: string): Promise<boolean> {
  const [row] = await sql`select service, ref from incarnations where name = ${name}`;
  if (row === undefined) throw problem("not-found", `There is no incarnation "${name}"`);
  const service = await catalogue.service(await catalogue.pinService(row.service, row.ref));
  return service.scenarios.has(CONVERGE);
}

async function findCheckable(fleet: Fleet, names: readonly string[]): Promise<string | undefined> {
  const versions = await fleet.sql`
    select min(name) as name from incarnations where name = any(${[...names]})
    group by service, ref order by 1`;
  for (const { name } of versions) if (await isCheckable(fleet, name)) return name;
  return undefined;
}

/**
 * Validates the action and its input for one target, so that mistakes are refused at once. Returns
 * the secrets in the input, or `undefined` for a command, which declares none.
 */
export async function checkAction(
  fleet: Fleet,
  actor: Actor,
  action: Action,
  targets: readonly [string, ...string[]],
): Promise<Secrets | undefined> {
  const { recipe: { kind, scenario_name = CONVERGE }, input, pin } = action;
  if (kind === "command") return void checkErrand(errandOf(action));
  const specOf = async (name: string) => {
    const incarnation = await getIncarnation(fleet.sql, fleet.seal, name, ANY_STATUS);
    return await buildRequestedSpec(fleet, incarnation, scenario_name, { input });
  };
  const order = pin
    ? pushOf(action, pin, [])
    : await specOf(kind === "drift" && await findCheckable(fleet, targets) || targets[0]);
  return (await validateStoredRunSpec(fleet, actor, order, true)).secrets;
}

/**
 * An agent that was connected a moment ago may be reconnecting after the restart of a Keeper. Its
 * run is started, and waits for it like any other run.
 */
async function isAway(fleet: Fleet, host: MemberRow): Promise<boolean> {
  if ((await listOffline(fleet, [host])).length === 0) return false;
  const graceMs = fleet.config.timings.offline;
  // After an outage of all Keepers, no agent has been seen for a long time.
  if (host.facts !== null && performance.now() < graceMs) return false;
  const seen = (await fleet.presence.lastSeen([host.sid])).get(host.sid);
  return seen === undefined || Date.now() - seen.atMs > graceMs;
}

/**
 * Starts the run of one target. Returns `undefined` for a host that is offline, and for a drift
 * check of a service that has none.
 */
export async function startAction(
  fleet: Fleet,
  actor: Actor,
  action: Action,
  target: string,
  alongside: Alongside,
): Promise<string | undefined> {
  const { recipe, input, pin } = action;
  const { kind, destiny, scenario_name = "", dry_run = false, tags, skip_tags } = recipe;
  if (kind === "drift") {
    return await startDriftCheck(fleet, actor, target, input, alongside).catch(async (error) => {
      if (await isCheckable(fleet, target)) throw error;
      return undefined;
    });
  }
  if (kind === "scenario") {
    const options = { input, dry_run, tags, skip_tags, skip_offline: recipe.require_alive };
    return await runScenario(fleet, actor, target, scenario_name, options, alongside);
  }
  const [host] = await chooseMembers(fleet.sql, { hosts: [{ sid: target }] });
  if (host === undefined || await isAway(fleet, host)) return undefined;
  if (pin === null) {
    const errand = errandOf(action);
    return await startErrand(fleet, actor, { errand, host, isDry: dry_run }, alongside);
  }
  return await startRun(fleet, actor, "push", pushOf(action, pin, [host]), async (sql, run) => {
    await alongside(sql, run);
    await writeAudit(sql, actor, "push.applied", { destiny, dry_run, inventory: [target] }, run);
  });
}
