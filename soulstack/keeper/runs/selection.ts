// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Narrows a run to some of its hosts and tasks. The hosts that are left out get no tasks, but stay
 * in `soulprint.hosts`, so that a configuration that lists all members stays complete.
 *
 * @module
 */

import type { Fleet } from "../fleet.ts";
import { applyLimit } from "../hosts/limit.ts";
import { listOffline } from "../hosts/members.ts";
import { problem } from "../problem.ts";
import type { Queries } from "../store/database.ts";
import type { Selection } from "../store/runs.ts";
import type { StoredRunSpec } from "./run_spec.ts";

export async function narrowRun(
  fleet: Fleet,
  order: StoredRunSpec,
  { limit_hosts, tags, skip_tags, skip_offline, batch, max_failures }: Selection,
): Promise<StoredRunSpec> {
  if (max_failures && !batch) {
    throw problem(
      "validation-failed",
      "A failure limit is checked between batches: give a batch size too",
    );
  }
  if (!limit_hosts && !tags && !skip_tags && !skip_offline && !batch) return order;
  const limit = limit_hosts && applyLimit(order.hosts, limit_hosts);
  const chosen = order.hosts.filter(({ sid }) => limit?.has(sid) ?? true);
  const offline = new Set(skip_offline ? await listOffline(fleet, chosen) : []);
  if (offline.size > 0 && offline.size === chosen.length) {
    throw problem("conflict", `Nothing was run: all ${offline.size} selected hosts are offline`);
  }
  const omitted = order.hosts.map(({ sid }) => sid).filter((sid) =>
    offline.has(sid) || limit?.has(sid) === false
  );
  return {
    ...await leaveOut(fleet.sql, order, omitted),
    selection: { limit_hosts, tags, skip_tags, skip_offline, batch, max_failures },
    offline: [...offline],
  };
}

/** Gives some hosts no tasks, for whatever reason. The run uses the facts that they reported last. */
export async function leaveOut(
  sql: Queries,
  order: StoredRunSpec,
  sids: readonly string[],
): Promise<StoredRunSpec> {
  if (sids.length === 0) return order;
  const rows = await sql`select sid, facts from souls where sid = any(${[...sids]})`;
  const known = new Map(rows.map(({ sid, facts }) => [sid, facts ?? {}]));
  return {
    ...order,
    omitted: [...order.omitted ?? [], ...sids],
    hosts: order.hosts.map((host) => ({ ...host, facts: known.get(host.sid) ?? host.facts })),
  };
}
