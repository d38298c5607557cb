// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * API operations for the host registry. The connection status is read from Redis, because its copy
 * in the database may be outdated.
 *
 * @module
 */

import * as z from "zod";
import { Grant } from "../access/grant.ts";
import { findScope } from "../access/permission.ts";
import { DRIFT_RESULTS } from "../store/incarnations.ts";
import { parseSid, SID_FORM } from "../../destiny/modules/sid.ts";
import { type Format, HOST_FORMAT, JUMP_FORMAT, USER_FORMAT } from "../../ssh/destination.ts";
import { CHANNELS } from "../cluster/channels.ts";
import { deleteHost, issueToken, lockHost, registerHost, revokeHost } from "../hosts/registry.ts";
import { problem } from "../problem.ts";
import { writeAudit } from "../store/audit.ts";
import { json } from "../store/database.ts";
import {
  COVENS,
  MAYBE_TEXT,
  NAME,
  oneOrMany,
  REASON,
  SID,
  TEXT,
  TEXTS,
  TIME,
  TRAITS,
  VALUES,
} from "./fields.ts";
import { type Call, found, operation } from "./operation.ts";
import { contains, filters, pageOf, PAGING, readPage, SEARCH } from "./page.ts";
import { coversRun } from "./runs.ts";

export const SOUL_STATUS = z.enum([
  "pending",
  "connected",
  "disconnected",
  "revoked",
  "expired",
  "ssh",
])
  .describe("A host without an agent is pending until a run has reached it, and then ssh.");
const TRANSPORT = z.enum(["agent", "ssh"]);
const SOUL = z.object({
  sid: TEXT,
  transport: TRANSPORT,
  status: SOUL_STATUS,
  online: z.boolean().nullable().describe("Null while Redis is unreachable."),
  covens: TEXTS,
  traits: VALUES,
  note: TEXT,
  agent_version: MAYBE_TEXT.describe("Of the permanent agent, when it last connected."),
  ssh_target: VALUES.nullable(),
  last_seen_at: TIME.nullable(),
  last_seen_by_kid: MAYBE_TEXT,
  registered_at: TIME,
  requested_at: TIME,
  created_by_aid: MAYBE_TEXT,
});
const TOKEN = z.object({ bootstrap_token: TEXT.describe("Shown only here."), expires_at: TIME });
const ONBOARDED = ["connected", "disconnected"];

/** A host without an agent reports its facts whenever a run reaches it. */
const SHOWN_STATUS =
  "case when transport = 'ssh' and status <> 'revoked' and facts is not null then 'ssh' else status end";

function formatted({ pattern, wanted }: Format) {
  return TEXT.max(1000).regex(pattern, `must be ${wanted}`);
}

/** A setting that null or an empty string removes. */
function clearable(format: Format) {
  const pattern = new RegExp(`^$|${format.pattern.source}`);
  return formatted({ ...format, pattern }).nullable().exactOptional();
}

function selectSouls({ sql, grant }: Call, withFacts = false) {
  const facts = withFacts ? sql`, facts #- '{network,interfaces}' as typed_facts` : sql``;
  return sql`select sid, transport, ${sql.unsafe(SHOWN_STATUS)} as status, covens, traits, note,
    ssh_target, greatest(last_seen_at, case when transport = 'ssh' then facts_received_at end) as last_seen_at,
    last_seen_by as last_seen_by_kid, created_at as registered_at, created_by as created_by_aid,
    created_at as requested_at, case when transport = 'agent' then agent_version end as agent_version
    ${facts}
    from souls s where ${grant.coversHost()}`;
}

async function withPresence(
  { fleet: { presence } }: Call,
  rows: readonly Record<string, unknown>[],
): Promise<object[]> {
  const sids = rows.map(({ sid }) => String(sid));
  const [present, seen] = await Promise.all([presence.online(sids), presence.lastSeen(sids)]).catch(
    () => [],
  );
  return rows.map((row) => {
    const [online = null, last] = [present?.has(String(row.sid)), seen?.get(String(row.sid))];
    const isCopy = online !== null && ONBOARDED.includes(String(row.status));
    return {
      ...row,
      online,
      ...isCopy && { status: online ? "connected" : "disconnected" },
      ...last && row.status !== "ssh" &&
        { last_seen_at: new Date(last.atMs), last_seen_by_kid: last.kid },
    };
  });
}

async function requireSoul(call: Call, sid: string) {
  return found(await call.sql`${selectSouls(call)} and sid = ${sid}`, "host", sid);
}

async function showSoul(call: Call, sid: string): Promise<object | undefined> {
  return (await withPresence(call, [await requireSoul(call, sid)]))[0];
}

/**
 * Returns the SQL condition that a host currently has a status. It is wrapped in an object, because
 * awaiting a bare fragment would execute it.
 */
export async function buildStatusFilter({ sql, fleet }: Call, status: string | undefined) {
  const shown = sql.unsafe(SHOWN_STATUS);
  if (status === undefined) return { hasStatus: sql`true` };
  if (!ONBOARDED.includes(status)) return { hasStatus: sql`${shown} = ${status}` };
  const sids = (await sql`select sid from souls where ${shown} = any(${ONBOARDED})`)
    .map(({ sid }) => String(sid));
  const online = await fleet.presence.online(sids);
  const chosen = sids.filter((sid) => online.has(sid) === (status === "connected"));
  return { hasStatus: sql`sid = any(${chosen})` };
}

export const SOUL_OPERATIONS = [
  operation({
    route: "POST /souls",
    right: "soul.create",
    summary: "Register a host and, if it uses an agent, issue its one-time bootstrap token",
    input: {
      sid: SID,
      transport: TRANSPORT,
      covens: COVENS.default([]),
      traits: TRAITS.default({}),
      note: TEXT.max(1000).optional(),
    },
    status: 201,
    reply: SOUL.extend(TOKEN.partial().shape),
    async run(call, host) {
      await call.grant.require({
        host: host.sid,
        covens: host.covens,
        traits: json(call.sql, host.traits),
      }, `host "${host.sid}" with these covens and traits`);
      call.grant.requireCovens(host.covens);
      // A short name or an address could be a second name for a host outside the scope.
      if (host.transport === "ssh" && parseSid(host.sid) === undefined) {
        await call.grant.require({}, "short names and addresses, which need it without a scope");
      }
      return {
        ...await registerHost(call.fleet, call.actor, host),
        ...await showSoul(call, host.sid),
      };
    },
  }),
  operation({
    route: "GET /souls",
    right: "soul.list",
    summary: "List hosts",
    input: {
      coven: COVENS.default([]).describe("Hosts that have all of these covens."),
      status: SOUL_STATUS.optional(),
      transport: TRANSPORT.optional(),
      q: SEARCH.optional().describe("Text in the name or the note, in any letter case."),
      incarnation: NAME.optional().describe("Hosts that are members of this incarnation."),
      with_facts: z.boolean().default(false).describe("Adds facts, without network interfaces."),
      cursor: SID.optional().describe("The next_cursor of the previous page."),
      ...PAGING,
    },
    reply: pageOf(SOUL.extend({ typed_facts: VALUES.nullable().optional() })).extend({
      next_cursor: TEXT.optional(),
    }),
    async run(
      call,
      { coven, status, transport, q = "", incarnation = "", with_facts, cursor = "", ...paging },
    ) {
      const [{ sql }, { hasStatus }] = [call, await buildStatusFilter(call, status)];
      const page = await readPage(
        sql,
        paging,
        sql`${selectSouls(call, with_facts)} and covens @> ${coven} and ${hasStatus}
          and ${contains(sql, ["sid", "note"], q)} and (${!incarnation} or sid in
            (select sid from incarnation_hosts where incarnation = ${incarnation}))
          and ${filters(sql, { transport })} and sid > ${cursor} order by sid`,
      );
      const hasMore = page.offset + page.items.length < page.total;
      const next_cursor = hasMore ? page.items.at(-1)?.sid : undefined;
      return { ...page, next_cursor, items: await withPresence(call, page.items) };
    },
  }),
  operation({
    route: "GET /souls/{sid}",
    right: "soul.list",
    name: "soul.get",
    summary: "Show a host",
    input: { sid: SID },
    reply: SOUL,
    run: (call, { sid }) => showSoul(call, sid),
  }),
  operation({
    route: "GET /souls/{sid}/soulprint",
    right: "soul.list",
    name: "soul.soulprint",
    summary: "Show the system facts, such as the OS, that a host reported",
    input: { sid: SID },
    reply: z.object({
      sid: TEXT,
      typed_facts: VALUES,
      collected_at: TIME.nullable(),
      received_at: TIME,
    }),
    async run(call, { sid }) {
      await requireSoul(call, sid);
      const [row] = await call.sql`select facts as typed_facts, facts_collected_at as collected_at,
        facts_received_at as received_at from souls where sid = ${sid} and facts is not null`;
      if (row === undefined) {
        throw problem("soulprint-not-received", `Host "${sid}" has reported no facts yet`);
      }
      return { sid, ...row };
    },
  }),
  operation({
    route: "GET /souls/{sid}/history",
    right: "soul.list",
    name: "soul.history",
    summary:
      "List the runs that included a host, newest first; of incarnations only those that you may read",
    input: {
      sid: SID,
      type: oneOrMany(z.enum(["scenario", "errand"])),
      since: TIME.optional(),
      ...PAGING,
    },
    reply: pageOf(
      z.object({
        id: TEXT,
        type: z.enum(["scenario", "errand"]),
        apply_id: TEXT,
        kind: TEXT,
        incarnation: MAYBE_TEXT,
        scenario: TEXT,
        dry_run: z.boolean(),
        status: TEXT,
        drift: z.enum(DRIFT_RESULTS).nullable().describe("The host's result in a drift check."),
        started_at: TIME,
      }),
    ).extend({ sid: TEXT }),
    async run(call, { sid, type, since, ...paging }) {
      await requireSoul(call, sid);
      const { sql, caller: { permissions } } = call;
      const isReadable = findScope(permissions, "incarnation.history")
        ? coversRun(sql, new Grant(sql, permissions, "incarnation.history"))
        : sql`false`;
      const query = sql`select * from (
          select apply_id, apply_id as id, kind, incarnation, scenario, is_dry as dry_run, h.status,
            started_at, case when kind = 'errand' then kind else 'scenario' end as type,
            case when kind = 'drift' and h.status = 'success' then (
              select case when bool_or(t.status = 'changed') then 'drifted'
                when bool_or(t.status = 'unknown') then 'unchecked' else 'clean' end
              from task_results t where t.run = h.run and t.sid = h.sid) end as drift
          from run_hosts h join runs r on apply_id = run left join incarnations i on name = incarnation
          where sid = ${sid} and (incarnation is null or ${isReadable})) history
        where ${filters(call.sql, { type })}
          and started_at > ${since ?? "-infinity"}::text::timestamptz
        order by started_at desc, apply_id`;
      return { sid, ...await readPage(call.sql, paging, query) };
    },
  }),
  operation({
    route: "POST /souls/{sid}/issue-token",
    right: "soul.issue-token",
    summary: "Issue a one-time bootstrap token for a host whose agent is reinstalled",
    input: {
      sid: SID,
      force: z.boolean().default(false).describe("Replaces an existing unused token."),
    },
    query: ["force"],
    reply: TOKEN.extend({ sid: TEXT }),
    async run(call, { sid, force }) {
      await requireSoul(call, sid);
      return { sid, ...await issueToken(call.fleet, call.actor, sid, force) };
    },
  }),
  operation({
    route: "PUT /souls/{sid}/ssh-target",
    right: "soul.ssh-target-update",
    name: "soul.ssh-target.update",
    summary: "Set the SSH connection settings of a host; omitted fields are unchanged",
    input: {
      sid: SID,
      ssh_port: z.int().min(1).max(65535).exactOptional(),
      ssh_user: formatted(USER_FORMAT).exactOptional(),
      ssh_host: clearable(HOST_FORMAT).describe("The address to connect to in place of the SID."),
      ssh_jump: clearable(JUMP_FORMAT).describe("The jump host."),
      sudo: z.boolean().exactOptional().describe("Runs the tasks with sudo."),
      sudo_user: clearable(USER_FORMAT).describe("The user that sudo switches to; default: root."),
      soul_path: TEXT.regex(
        /^\/[\w./+-]{1,255}$/,
        "must be an absolute path of letters, digits and ._+-",
      ).exactOptional(),
      ssh_provider: TEXT.max(63).nullable().exactOptional(),
    },
    reply: SOUL,
    async run(call, { sid, ...target }) {
      await requireSoul(call, sid);
      // With another address, the operator could run tasks on any host that the Keeper can reach.
      if (target.ssh_host || target.ssh_jump) {
        await call.grant.require({}, "addresses and jump hosts, which need it without a scope");
      }
      if (target.ssh_provider) call.fleet.ssh.getIdentity(target);
      await call.sql.begin(async (sql) => {
        await sql`update souls set ssh_target = coalesce(ssh_target, '{}') || ${json(sql, target)}
          where sid = ${sid}`;
        await writeAudit(sql, call.actor, "soul.ssh-target-updated", { sid, ...target });
      });
      return await showSoul(call, sid);
    },
  }),
  operation({
    route: "PUT /souls/{sid}/transport",
    right: "soul.transport",
    summary: "Switch a host between the agent and SSH transports, keeping its history",
    input: { sid: SID, transport: TRANSPORT },
    reply: SOUL,
    async run(call, { sid, transport }) {
      await requireSoul(call, sid);
      if (transport === "agent" && parseSid(sid) === undefined) {
        throw problem(
          "validation-failed",
          `The SID of an agent must be ${SID_FORM}: register "${sid}" again under that name`,
        );
      }
      const isChanged = await call.sql.begin(async (sql) => {
        if (await lockHost(sql, sid) === transport) return false;
        await sql`update souls set transport = ${transport} where sid = ${sid}`;
        await sql`delete from bootstrap_tokens where sid = ${sid} and used_at is null`;
        await writeAudit(sql, call.actor, "soul.transport-changed", { sid, transport });
        return true;
      });
      if (isChanged) call.fleet.signals.send(CHANNELS.revoked, sid);
      return await showSoul(call, sid);
    },
  }),
  operation({
    route: "POST /souls/{sid}/revoke",
    right: "soul.revoke",
    summary: "Revoke the certificate of a host and disconnect its agent",
    input: { sid: SID, reason: REASON },
    async run(call, { sid, reason }) {
      await requireSoul(call, sid);
      await revokeHost(call.fleet, call.actor, sid, reason);
    },
  }),
  operation({
    route: "DELETE /souls/{sid}",
    right: "soul.delete",
    summary: "Delete a host that is in no incarnation (service instance)",
    input: { sid: SID },
    async run(call, { sid }) {
      await requireSoul(call, sid);
      await deleteHost(call.fleet, call.actor, sid);
    },
  }),
];
