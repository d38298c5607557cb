// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the hosts of an incarnation (service instance) or a push, and loads the registry data
 * that a run needs about them.
 *
 * @module
 */

import type { MemberRow } from "../store/runs.ts";
import { parseSid } from "../../destiny/modules/sid.ts";
import type { Fleet } from "../fleet.ts";
import { problem } from "../problem.ts";
import type { Queries } from "../store/database.ts";
import { jsonb } from "../store/records.ts";

export interface Choice {
  readonly hosts?:
    | readonly { readonly sid: string; readonly role?: string | undefined }[]
    | undefined;
  readonly covens?: readonly string[] | undefined;
  /** Chooses the hosts as the view `incarnation_hosts` will for each later run. */
  readonly follow_covens?: boolean | undefined;
}

/**
 * Returns the named hosts, or else the hosts that have all the covens. An empty coven list selects
 * no host.
 */
export async function chooseMembers(
  sql: Queries,
  { hosts = [], covens = [], follow_covens = false }: Choice,
): Promise<MemberRow[]> {
  if (hosts.length === 0 && covens.length > 0) {
    hosts = await sql<{ sid: string }[]>`
      select sid from souls where covens @> ${[...covens]} and status <> 'revoked'
        and (${!follow_covens} or transport = 'ssh' or facts is not null)`;
  }
  const roles = new Map(hosts.map(({ sid, role = "" }) => [parseSid(sid) ?? sid, role]));
  const rows = await sql<(MemberRow & { status: string | null })[]>`
    select key as sid, value as role, status, covens, traits,
      case when transport = 'agent' then facts end as facts,
      case when transport = 'ssh' then coalesce(ssh_target, '{}') end as ssh_target
    from jsonb_each_text(${jsonb(sql, Object.fromEntries(roles))}) left join souls on sid = key
    order by key`;
  const faults = rows.filter(({ status }) => status === null || status === "revoked").map((
    { sid, status },
  ) => ({
    path: "$.hosts",
    message: status === null
      ? `"${sid}" is not registered`
      : `"${sid}" is revoked: onboard it again, or leave it out`,
  }));
  if (faults.length > 0) {
    throw problem(
      "validation-failed",
      `Cannot use ${faults.length} of the hosts: ${faults[0]?.message}`,
      faults,
    );
  }
  return rows.map(({ status: _, ...member }) => member);
}

/** Returns the SIDs of the hosts whose agent is not connected. */
export async function listOffline(
  { presence }: Pick<Fleet, "presence">,
  hosts: readonly MemberRow[],
): Promise<string[]> {
  const agents = hosts.filter(({ ssh_target }) => ssh_target === null).map(({ sid }) => sid);
  const online = await presence.online(agents);
  return agents.filter((sid) => !online.has(sid));
}

export async function listMembers(sql: Queries, incarnation: string): Promise<MemberRow[]> {
  const hosts = await sql<{ sid: string; role: string }[]>`
    select sid, role from incarnation_hosts where incarnation = ${incarnation}`;
  return await chooseMembers(sql, { hosts });
}
