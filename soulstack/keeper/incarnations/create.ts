// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates an incarnation (an instance of a service) and starts the service's create scenario, if it
 * has one.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { Secrets } from "../../destiny/secrets.ts";
import type { ServiceDefinition } from "../../destiny/source/definition.ts";
import type { Fleet } from "../fleet.ts";
import { type Choice, chooseMembers } from "../hosts/members.ts";
import { problem } from "../problem.ts";
import { startRun, validateStoredRunSpec } from "../runs/start.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { conceal } from "../store/incarnations.ts";
import { jsonb } from "../store/records.ts";
import { optionsOf } from "./operate.ts";

export interface NewIncarnation extends Choice {
  readonly name: string;
  readonly service: string;
  readonly create_scenario?: string | undefined;
  readonly input?: object | undefined;
  readonly essence?: object | undefined;
  readonly traits?: object | undefined;
}

function chooseScenario(
  { name, scenarios }: ServiceDefinition,
  { create_scenario: wanted, input = {} }: NewIncarnation,
): string | undefined {
  const names = [...scenarios.values()].filter(({ creates }) => creates).map(({ name }) => name);
  if (wanted ? names.includes(wanted) : names.length === 1) return wanted || names[0];
  if (names.length === 0 && !wanted && Object.keys(input).length === 0) return undefined;
  // Input shows that a run is wanted, although the service marks no scenario for it.
  if (names.length === 0 && (wanted || "create") === "create" && scenarios.has("create")) {
    return "create";
  }
  const message = names.length > 0
    ? `must be one of ${names.join(", ")}`
    : 'must be left out, like the input: no scenario has "create: true"';
  throw problem("validation-failed", `For service "${name}" create_scenario ${message}`, [{
    path: "$.create_scenario",
    message,
  }]);
}

/** Creates an incarnation. Returns the ID of its create run, or `undefined` if none was started. */
export async function createIncarnation(
  fleet: Fleet,
  actor: Actor,
  request: NewIncarnation,
): Promise<string | undefined> {
  const { name, service, covens = [], traits = {}, essence = {}, follow_covens = false } = request;
  const pin = await fleet.catalogue.pinService(service);
  const definition = await fleet.catalogue.service(pin);
  const [scenario, hosts] = [
    chooseScenario(definition, request),
    await chooseMembers(fleet.sql, request),
  ];
  const input = (request.input ?? {}) as JsonObject;
  const spec = { input, essence: essence as JsonObject };
  const insert = async (sql: Queries, run: string | undefined, secrets: Secrets) => {
    const { shown, sealed } = conceal(fleet.seal, `${name} spec`, spec, secrets);
    const made = await sql`
      insert into incarnations (name, service, ref, commit, state_schema_version, spec, sealed_spec,
        status, covens, traits, created_scenario, last_run, created_by, follows_covens)
      values (${name}, ${service}, ${pin.ref}, ${pin.commit}, ${definition.stateVersion},
        ${jsonb(sql, shown)}, ${sealed}, ${run ? "applying" : "ready"}, ${[...covens]},
        ${jsonb(sql, traits)}, ${scenario ?? null}, ${run ?? null}, ${actor.aid}, ${follow_covens})
      on conflict do nothing`;
    if (made.count === 0) {
      throw problem("incarnation-already-exists", `The incarnation "${name}" already exists`);
    }
    const named = follow_covens ? [] : hosts;
    const roles = Object.fromEntries(named.map(({ sid, role }) => [sid, role]));
    await sql`
      insert into incarnation_members (incarnation, sid, role, bound_by)
      select ${name}, key, value, ${actor.aid} from jsonb_each_text(${jsonb(sql, roles)})`;
    await writeAudit(sql, actor, "incarnation.created", {
      incarnation: name,
      service,
      ref: pin.ref,
      scenario: scenario ?? null,
      hosts: hosts.length,
    }, run);
  };
  const order = scenario === undefined ? undefined : {
    pin,
    input,
    hosts,
    operation: { name, scenario, spec, state: {}, hidden: [] },
    isDry: false,
    nowMs: Date.now(),
  };
  if (scenario && order && definition.lifecycle.creates) {
    const options = await optionsOf(fleet, undefined, order, scenario);
    return await startRun(fleet, actor, "scenario", order, insert, options);
  }
  const secrets = order
    ? (await validateStoredRunSpec(fleet, actor, order, true)).secrets
    : new Secrets(() => undefined);
  await fleet.sql.begin((sql) => insert(sql, undefined, secrets));
  return undefined;
}
