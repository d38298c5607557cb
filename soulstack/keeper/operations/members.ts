// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows and changes the hosts of an incarnation. Adding a host allows running code on it, so the host
 * must also be in the operator's scope.
 *
 * @module
 */

import * as z from "zod";
import { chooseMembers } from "../hosts/members.ts";
import { problem } from "../problem.ts";
import { writeAudit } from "../store/audit.ts";
import { json, type Queries } from "../store/database.ts";
import { FREE, getIncarnation, LOCKED } from "../store/incarnations.ts";
import { SID, TEXT, TEXTS } from "./fields.ts";
import { type Call, found } from "./operation.ts";

export const HOSTS = z.array(z.strictObject({ sid: SID, role: TEXT.max(63).optional() }))
  .max(10_000).refine(
    (hosts) => new Set(hosts.map(({ sid }) => sid)).size === hosts.length,
    "must name each host once",
  );
export const MODE = z.enum(["replace", "append", "remove", "follow", "pin"]).describe(
  "follow makes each run use the hosts that have the covens then; pin keeps the current hosts.",
);
export const LEFT_OUT = TEXTS.describe(
  "The hosts that now have all covens of the incarnation, but are not its members.",
);
export const MEMBERS = {
  hosts: z.array(z.object({ sid: TEXT, role: TEXT })),
  left_out_hosts: LEFT_OUT,
};

type Hosts = z.output<typeof HOSTS>;
type Owner = { incarnation: string; service: string; covens: string[] };

/** Lists the hosts in the caller's scope that have an incarnation's covens, but get no runs. */
export async function listLeftOut({ sql, grant }: Call, name: string): Promise<string[]> {
  const rows = await sql`
    select sid from left_out_hosts join souls s using (sid) join incarnations i on name = incarnation
    where name = ${name}
      and ${grant.coversHost({ incarnation: name, service: sql`i.service` })}
    order by sid`;
  return rows.map(({ sid }) => sid);
}

export async function describeMembers(call: Call, name: string): Promise<object> {
  return {
    hosts: await call.sql`
      select sid, role from incarnation_hosts where incarnation = ${name} order by sid`,
    left_out_hosts: await listLeftOut(call, name),
  };
}

/** Any host may get the covens later, so the scope must cover it whatever its name and traits. */
export async function checkFollowing({ grant }: Call, owner: Owner, hosts: Hosts = []) {
  if (owner.covens.length === 0 || hosts.length > 0) {
    throw problem(
      "validation-failed",
      `To follow its covens, "${owner.incarnation}" needs covens, and the request must name no hosts`,
    );
  }
  await grant.require(owner, `every host that may get the covens ${owner.covens.join(", ")}`);
}

async function setFollowing(sql: Queries, name: string, aid: string, follows: boolean) {
  await (follows
    ? sql`delete from incarnation_members m using souls s, incarnations i
        where incarnation = ${name} and name = incarnation and m.sid = s.sid and role = ''
          and s.covens @> i.covens`
    : sql`insert into incarnation_members (incarnation, sid, bound_by)
        select incarnation, sid, ${aid} from incarnation_hosts where incarnation = ${name}
        on conflict do nothing`);
  await sql`update incarnations set follows_covens = ${follows} where name = ${name}`;
}

async function setMembers(sql: Queries, name: string, aid: string, mode: string, hosts: Hosts) {
  const sids = hosts.map(({ sid }) => sid);
  const taken = await sql`delete from incarnation_members where incarnation = ${name}
    and (${mode === "replace"} or sid = any(${sids})) returning sid, role`;
  const [followed] = await sql`select sid from incarnation_hosts where incarnation = ${name}
    and ${mode !== "append"} and (sid = any(${sids})) = ${mode === "remove"} limit 1`;
  if (followed) {
    throw problem(
      "conflict",
      `Cannot remove "${followed.sid}", because "${name}" follows its covens: take a coven from the host, or use the mode pin first`,
    );
  }
  const roles = new Map(taken.map(({ sid, role }) => [sid, role]));
  if (mode === "remove") return sids.forEach((sid) => found([roles.get(sid)], "member", sid));
  await chooseMembers(sql, { hosts });
  const rows = hosts.map(({ sid, role }) => ({ sid, role: role ?? roles.get(sid) ?? "" }));
  await sql`insert into incarnation_members (incarnation, sid, role, bound_by)
    select ${name}, sid, role, ${aid}
    from jsonb_to_recordset(${json(sql, rows)}) as given(sid text, role text)`;
}

export async function changeMembers(
  call: Call,
  owner: Owner,
  mode: z.output<typeof MODE>,
  hosts: Hosts | undefined,
): Promise<void> {
  const [{ incarnation, service }, { aid }] = [owner, call.caller];
  if ((mode === "follow" || mode === "pin") !== (hosts === undefined)) {
    throw problem("validation-failed", `The mode ${mode} ${hosts ? "takes no" : "needs"} hosts`);
  }
  if (mode === "follow") await checkFollowing(call, owner);
  if (hosts && mode !== "remove") {
    await call.grant.requireHosts(hosts.map(({ sid }) => sid), { incarnation, service });
  }
  await call.sql.begin(async (sql) => {
    await getIncarnation(sql, call.fleet.seal, incarnation, [...FREE, ...LOCKED]);
    if (hosts) await setMembers(sql, incarnation, aid, mode, hosts);
    else await setFollowing(sql, incarnation, aid, mode === "follow");
    await sql`update incarnations set updated_at = now() where name = ${incarnation}`;
    await writeAudit(sql, call.actor, "incarnation.hosts_updated", { incarnation, mode, hosts });
  });
}
