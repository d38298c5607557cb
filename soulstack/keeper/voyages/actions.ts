// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the action of a voyage, and starts its run for one host or incarnation. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { checkErrand, type Errand } from "../errands/errand.ts";
import { startErrand } from "../runs/start_errand.ts";
import type { Fleet } from "../fleet.ts";
import { chooseMembers, listOffline } from "../hosts/members.ts";
import { buildDriftSpec, startDriftCheck } from "../incarnations/drift.ts";
import { buildRunSpec, runScenario } from "../incarnations/operate.ts";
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

/** Validates the action and its input for one target, so that mistakes are refused at once. */
export async function checkAction(
  fleet: Fleet,
  actor: Actor,
  action: Action,
  target: string,
): Promise<void> {
  const { recipe: { kind, scenario_name = "" }, input, pin } = action;
  if (kind === "command") return checkErrand(errandOf(action));
  if (pin) return void await validateStoredRunSpec(fleet, actor, pushOf(action, pin, []), true);
  const incarnation = await getIncarnation(fleet.sql, fleet.seal, target, ANY_STATUS);
  const order = kind === "drift"
    ? await buildDriftSpec(fleet, incarnation, input)
    : await buildRunSpec(fleet, incarnation, scenario_name, input);
  await validateStoredRunSpec(fleet, actor, order, true);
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

/** Starts the run of one target. Returns `undefined` if the target is a host that is offline. */
export async function startAction(
  fleet: Fleet,
  actor: Actor,
  action: Action,
  target: string,
  alongside: Alongside,
): Promise<string | undefined> {
  const { recipe, input, pin } = action;
  const { kind, destiny, scenario_name = "", dry_run = false, tags, skip_tags } = recipe;
  if (kind === "drift") return await startDriftCheck(fleet, actor, target, input, alongside);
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
