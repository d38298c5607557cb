// SPDX-License-Identifier: AGPL-3.0-or-later

/** Registers, revokes and deletes hosts, and issues their one-time bootstrap tokens. @module */

import { createHash, randomBytes } from "node:crypto";
import { parseSid, SID_FORM } from "../../destiny/modules/sid.ts";
import { HOST_FORMAT } from "../../ssh/destination.ts";
import { CHANNELS } from "../cluster/channels.ts";
import type { Fleet } from "../fleet.ts";
import { problem } from "../problem.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import type { Queries } from "../store/database.ts";
import { jsonb } from "../store/records.ts";

export interface NewHost {
  readonly sid: string;
  readonly transport: "agent" | "ssh";
  readonly covens?: readonly string[] | undefined;
  readonly traits?: object | undefined;
  readonly note?: string | undefined;
}

/** A new bootstrap token. It is returned only once, because only its hash is stored. */
export interface BootstrapToken {
  readonly bootstrap_token: string;
  readonly expires_at: Date;
}

export function hashOfToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}

export async function registerHost(
  fleet: Fleet,
  actor: Actor,
  host: NewHost,
): Promise<Partial<BootstrapToken>> {
  const { transport, traits = {}, note = "" } = host;
  const isSshName = transport === "ssh" && HOST_FORMAT.pattern.test(host.sid);
  const sid = parseSid(host.sid) ?? (isSshName ? host.sid.toLowerCase() : undefined);
  const covens = [...new Set(host.covens)].sort();
  if (sid === undefined) {
    throw problem("validation-failed", `Cannot register "${host.sid}"`, [{
      path: "$.sid",
      message: `must be ${SID_FORM}`,
    }]);
  }
  return await fleet.sql.begin(async (sql) => {
    const made = await sql`
      insert into souls (sid, transport, covens, traits, note, created_by)
      values (${sid}, ${transport}, ${covens}, ${jsonb(sql, traits)}, ${note}, ${actor.aid})
      on conflict do nothing`;
    if (made.count === 0) {
      throw problem(
        "soul-already-exists",
        `Host "${sid}" is already registered: to install its agent again, issue a token`,
      );
    }
    await writeAudit(sql, actor, "soul.created", { sid, transport, covens });
    return transport === "agent" ? await mint(fleet, sql, sid) : {};
  });
}

export function issueToken(
  fleet: Fleet,
  actor: Actor,
  sid: string,
  force: boolean,
): Promise<BootstrapToken> {
  return fleet.sql.begin(async (sql) => {
    if (await lockHost(sql, sid) === "ssh") {
      throw problem(
        "validation-failed",
        `Host "${sid}" is reached by SSH and needs no token: change its transport first`,
      );
    }
    const [unused] = await sql`
      delete from bootstrap_tokens where sid = ${sid} and used_at is null
      returning expires_at > now() as is_open`;
    if (unused?.is_open && !force) {
      throw problem(
        "bootstrap-token-active",
        `Host "${sid}" has an unused token: use it, or replace it with force`,
      );
    }
    await writeAudit(sql, actor, "soul.token-issued", { sid, force });
    return await mint(fleet, sql, sid);
  });
}

/** Ends the host's stream. The host needs a new token to connect again. */
export async function revokeHost(
  fleet: Fleet,
  actor: Actor,
  sid: string,
  reason: string,
): Promise<void> {
  await fleet.sql.begin(async (sql) => {
    await lockHost(sql, sid);
    await sql`update souls set status = 'revoked' where sid = ${sid}`;
    await sql`
      update soul_seeds set status = 'revoked' where sid = ${sid} and status in ('issued', 'active')`;
    await sql`delete from bootstrap_tokens where sid = ${sid} and used_at is null`;
    await writeAudit(sql, actor, "soul.revoked", { sid, reason });
  });
  fleet.signals.send(CHANNELS.revoked, sid);
}

export async function deleteHost(fleet: Fleet, actor: Actor, sid: string): Promise<void> {
  await fleet.sql.begin(async (sql) => {
    await lockHost(sql, sid);
    const [member] = await sql`select incarnation from incarnation_members where sid = ${sid}`;
    if (member) {
      throw problem(
        "conflict",
        `Host "${sid}" is a member of incarnation "${member.incarnation}": remove it from there first`,
      );
    }
    await sql`delete from souls where sid = ${sid}`;
    await sql`delete from pending_tasks where sid = ${sid}`;
    await writeAudit(sql, actor, "soul.deleted", { sid });
  });
  fleet.signals.send(CHANNELS.revoked, sid);
}

/**
 * Locks the host's row and returns its transport. Call it before changing tokens or certificates.
 */
export async function lockHost(sql: Queries, sid: string): Promise<string> {
  const [host] = await sql`select transport from souls where sid = ${sid} for update`;
  if (host === undefined) throw problem("not-found", `There is no host "${sid}"`);
  return host.transport;
}

/** Creates a bootstrap token for a host that has no unused one. */
export async function mint({ config }: Fleet, sql: Queries, sid: string): Promise<BootstrapToken> {
  const token = {
    bootstrap_token: randomBytes(32).toString("hex"),
    expires_at: new Date(Date.now() + config.timings.token_ttl),
  };
  await sql`
    insert into bootstrap_tokens (token_hash, sid, expires_at)
    values (${hashOfToken(token.bootstrap_token)}, ${sid}, ${token.expires_at})`;
  return token;
}
