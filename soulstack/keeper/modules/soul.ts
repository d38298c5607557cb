// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.soul.registered`, which adds hosts to the incarnation (service instance) and can
 * wait until they are online.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { parseDurationMs } from "../../destiny/modules/forms.ts";
import { parseSid, SID_FORM } from "../../destiny/modules/sid.ts";
import { COVEN } from "../../destiny/source/shapes.ts";
import { failure } from "../../soul/host/failure.ts";
import type { Plan } from "../../soul/host/plan.ts";
import type { Fleet } from "../fleet.ts";
import { listMembers } from "../hosts/members.ts";
import { writeAudit } from "../store/audit.ts";
import { jsonb } from "../store/records.ts";
import type { KeeperParams, ModuleContext } from "./context.ts";
import { requireWithinScope } from "./scope_check.ts";

type Params = KeeperParams<"core.soul.registered">;

function sidsOf(params: Params, mostMs: number): string[] {
  const faults = [
    ...params.sid.filter((sid) => !parseSid(sid)).map((sid) => `"${sid}" must be ${SID_FORM}`),
    ...(params.coven ?? []).filter((coven) => !COVEN.pattern.test(coven)).map((coven) =>
      `"${coven}" must be ${COVEN.advice}`
    ),
  ];
  const sids = [...new Set(params.sid.flatMap((sid) => parseSid(sid) ?? []))].sort();
  if (params.await_online && (parseDurationMs(params.await_timeout ?? "") ?? Infinity) > mostMs) {
    faults.push(`await_online needs an await_timeout of at most ${mostMs / 1000}s`);
  }
  if ((params.await_min_count ?? 0) > sids.length) {
    faults.push(`await_min_count must not be above the ${sids.length} hosts`);
  }
  if (faults.length > 0) throw failure("invalid_params", faults.join("; "));
  return sids;
}

function covensAfter(before: readonly string[], { mode, coven }: Params): string[] {
  if (mode === "remove" || coven === undefined) {
    return before.filter((each) => !coven?.includes(each)).sort();
  }
  return [...new Set([...mode === "append" ? before : [], ...coven])].sort();
}

export async function registerSouls(
  fleet: Fleet,
  params: Params,
  context: ModuleContext,
): Promise<Plan> {
  const { incarnation, actor, run, isDryRun } = context;
  const sids = sidsOf(params, fleet.config.max_await_timeout);
  const rows = await fleet.sql<{ sid: string; covens: string[] | null; is_member: boolean }[]>`
    select named.sid, covens, member.sid is not null as is_member
    from unnest(${sids}::text[]) named(sid) left join souls on souls.sid = named.sid
    left join incarnation_members member on member.sid = named.sid and incarnation = ${incarnation}`;
  const changes = rows.flatMap(({ sid, covens: before, is_member }) => {
    const covens = covensAfter(before ?? [], params);
    return is_member && covens.join() === before?.toSorted().join() ? [] : { sid, covens };
  });
  const members = new Set(rows.filter((row) => row.is_member).map(({ sid }) => sid));
  await requireWithinScope(fleet.sql, context, {
    joining: changes.filter(({ sid }) => !members.has(sid)),
    covens: rows.flatMap(({ covens }) => [
      ...new Set(covens).symmetricDifference(new Set(covensAfter(covens ?? [], params))),
    ]),
  });
  const act = () =>
    context.write(async (sql) => {
      await sql`
        insert into souls (sid, transport, covens, created_by)
        select sid, 'agent', covens, ${actor.aid}
        from jsonb_populate_recordset(null::souls, ${jsonb(sql, changes)})
        on conflict (sid) do update set covens = excluded.covens`;
      await sql`
        insert into incarnation_members (incarnation, sid, bound_by)
        select ${incarnation}, unnest(${sids}::text[]), ${actor.aid} on conflict do nothing`;
      await writeAudit(
        sql,
        actor,
        "incarnation.hosts_updated",
        { incarnation, hosts: changes },
        run,
      );
    });
  const resultAfter = async () => ({
    ...await awaitOnline(fleet, sids, params, context),
    ...params.refresh_soulprint && !isDryRun &&
      { members: await context.adopt(await listMembers(fleet.sql, incarnation)) },
  });
  const result = {
    sid: sids,
    coven: [...params.coven ?? []],
    created: rows.some(({ covens }) => covens === null),
  };
  return changes.length === 0 ? { steps: [], result: { ...result, ...await resultAfter() } } : {
    steps: [{ summary: `register ${changes.map(({ sid }) => sid).join(", ")}`, act }],
    result,
    resultAfter,
  };
}

/** Waits until the hosts are online: connected with known facts, or reached by SSH. */
async function awaitOnline(
  { sql, presence }: Fleet,
  sids: string[],
  params: Params,
  { signal, isDryRun }: ModuleContext,
): Promise<{ online: string[]; pending: string[]; satisfied: boolean }> {
  const untilMs = performance.now() + (parseDurationMs(params.await_timeout ?? "") ?? 0);
  while (true) {
    const present = [...await presence.online(sids).catch(() => [])];
    const rows = await sql`
      select sid from souls where sid = any(${present}) and facts is not null
        or sid = any(${sids}) and transport = 'ssh' order by sid`;
    const online: string[] = rows.map((row) => row.sid);
    const pending = [...new Set(sids).difference(new Set(online))];
    const satisfied = online.length >= (params.await_min_count ?? sids.length);
    if (satisfied || !params.await_online || isDryRun) return { online, pending, satisfied };
    const leftMs = untilMs - performance.now();
    if (leftMs <= 0) {
      throw failure(
        "await_timeout",
        `These hosts are not online after ${params.await_timeout}: ${pending.join(", ")}`,
      );
    }
    await systemClock.sleep(
      Math.min(leftMs, Math.max(50, parseDurationMs(params.await_poll_interval) ?? 0)),
      signal,
    );
    signal.throwIfAborted();
  }
}
