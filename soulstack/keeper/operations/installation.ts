// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations that describe the Keeper installation: its audit log, instances and modules.
 *
 * @module
 */

import * as z from "zod";
import { MODULE_STATES } from "../../destiny/modules/catalogue.ts";
import { listUnreachable } from "../backends.ts";
import { isErrandModule } from "../errands/errand.ts";
import { REAPER_LEASE } from "../reaper/reaper.ts";
import { json } from "../store/database.ts";
import { AID, MASKED, MAYBE_TEXT, oneOrMany, TEXT, TEXTS, TIME, VALUES } from "./fields.ts";
import { found, operation } from "./operation.ts";
import { contains, filters, pageOf, PAGING, readPage, SEARCH } from "./page.ts";

const MODULE = z.object({
  name: TEXT,
  description: TEXT,
  params: VALUES,
  result: TEXTS,
  kind: z.literal("core").default("core"),
  states: TEXTS,
  errand_safe: z.boolean().describe("Can be run as an errand (an ad-hoc command)."),
});
const INSTANCES = z.array(
  z.object({ kid: TEXT, alive: z.boolean(), is_reaper_leader: z.boolean() }),
);

function describeModule(name: string) {
  const state = found([MODULE_STATES.get(name)], "module", name);
  return { name, ...state, states: name.split(".").slice(-1), errand_safe: isErrandModule(name) };
}

export const INSTALLATION_OPERATIONS = [
  operation({
    route: "GET /audit",
    right: "audit.read",
    summary: "List audit events, newest first",
    input: {
      type: oneOrMany(TEXT),
      source: oneOrMany(z.enum(["api", "mcp", "soul_grpc", "keeper_internal", "signal"])),
      archon_aid: AID.optional(),
      correlation_id: TEXT.optional(),
      payload_voyage: TEXT.optional(),
      payload_herald: TEXT.optional(),
      q: SEARCH.optional().describe(
        "Text in the type, the operator, the payload, or the name of a job's schedule.",
      ),
      started_after: TIME.optional(),
      started_before: TIME.optional(),
      ...PAGING,
    },
    reply: pageOf(
      z.object({
        id: TEXT,
        type: TEXT,
        source: TEXT,
        archon_aid: MAYBE_TEXT,
        correlation_id: MAYBE_TEXT,
        payload: MASKED,
        created_at: TIME,
      }),
    ),
    run: ({ sql }, { type: event, archon_aid: aid, source, correlation_id, q = "", ...rest }) =>
      readPage(
        sql,
        rest,
        sql`select audit_log.*, event as type, aid as archon_aid
          from audit_log, lateral (select payload::text as payload_text,
            replace(replace(event, 'cadence', 'schedule'), 'voyage', 'job') as plain_event) searched
          where ${filters(sql, { event, aid, source, correlation_id })}
          and (${
          contains(sql, ["event", "plain_event", "aid", "correlation_id", "payload_text"], q)
        }
            or correlation_id in (select unnest(array[voyage_id, run])
              from cadences join voyages using (cadence_id) join voyage_targets on voyage = voyage_id
              where ${q !== ""} and ${contains(sql, ["name"], q)}))
          and payload @> ${
          json(sql, { voyage_id: rest.payload_voyage, herald: rest.payload_herald })
        }
          and created_at >= ${rest.started_after ?? "-infinity"}::text::timestamptz
          and created_at < ${rest.started_before ?? "infinity"}::text::timestamptz
          order by created_at desc, id`,
      ),
  }),
  operation({
    route: "GET /cluster",
    right: null,
    name: "cluster.get",
    summary: "List the instances of the Keeper (Soul Stack server)",
    input: {},
    reply: z.object({
      items: INSTANCES,
      instances: INSTANCES,
      self_kid: TEXT,
      self_health: z.record(TEXT, TEXT),
    }),
    async run({ fleet }) {
      const [alive, leader, unreachable] = await Promise.all([
        fleet.presence.instances(),
        fleet.redis.get(REAPER_LEASE),
        listUnreachable(fleet),
      ]);
      const kids = [...new Set(leader === null ? alive : [...alive, leader])].sort();
      const items = kids.map((kid) => ({
        kid,
        alive: alive.includes(kid),
        is_reaper_leader: kid === leader,
      }));
      const health = (name: string) => unreachable.includes(name) ? "unreachable" : "ok";
      return {
        items,
        instances: items,
        self_kid: fleet.config.kid,
        self_health: {
          postgres: health("PostgreSQL"),
          redis: health("Redis"),
          vault: health("Vault"),
        },
      };
    },
  }),
  operation({
    route: "GET /modules",
    right: null,
    name: "module.list",
    summary: "List task modules with their parameters",
    input: { errand_safe: z.boolean().default(false) },
    reply: z.object({ items: z.array(MODULE) }),
    run: (_, { errand_safe }) => ({
      items: [...MODULE_STATES.keys()].map(describeModule).filter((each) =>
        each.errand_safe || !errand_safe
      ),
    }),
  }),
  operation({
    route: "GET /modules/{name}",
    right: null,
    name: "module.get",
    summary: "Show a module such as core.file.present",
    input: { name: TEXT.max(100) },
    reply: MODULE,
    run: (_, { name }) => describeModule(name),
  }),
];
