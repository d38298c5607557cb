// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Reaper, a background job that deletes old database rows. It never contacts hosts. A lease in
 * Redis elects the instance that runs it, and a PostgreSQL lock prevents concurrent cleanups if
 * Redis loses the lease.
 *
 * @module
 */

import { Counter, Gauge } from "prom-client";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Fleet } from "../fleet.ts";
import { writeAudit } from "../store/audit.ts";
import { json } from "../store/database.ts";
import { type RuleName, RULES } from "./rules.ts";

/** The Redis key of the leader lease. Its value is the ID of the instance that is the Reaper. */
export const REAPER_LEASE = "reaper:leader";

/** A Lua script that acquires or renews the lease, unless another instance holds it. */
const ACQUIRE_LEASE_SCRIPT = `if (redis.call("GET", KEYS[1]) or ARGV[1]) == ARGV[1] then
  return redis.call("SET", KEYS[1], ARGV[1], "PX", ARGV[2]) end`;

export class Reaper {
  readonly #stop = new AbortController();
  readonly #executions: Counter;
  readonly #purged: Counter;
  readonly #held: Gauge;
  readonly #working: Promise<void>;

  constructor(readonly fleet: Fleet) {
    const registers = [fleet.metrics];
    this.#executions = new Counter({
      name: "keeper_reaper_rule_executions_total",
      help: "Executions of a cleanup rule.",
      labelNames: ["rule"],
      registers,
    });
    this.#purged = new Counter({
      name: "keeper_reaper_rule_purged_total",
      help: "Rows deleted by a cleanup rule.",
      labelNames: ["rule"],
      registers,
    });
    this.#held = new Gauge({
      name: "keeper_reaper_lease_held",
      help: "Whether this instance is the Reaper.",
      registers,
    });
    this.#working = this.#work();
  }

  async #hold(forMs: number): Promise<boolean> {
    // The Redis client has already logged the connection failure.
    const isHeld = await this.fleet.redis.eval(
      ACQUIRE_LEASE_SCRIPT,
      1,
      REAPER_LEASE,
      this.fleet.config.kid,
      forMs,
    ).catch(() => null) !== null;
    this.#held.set(Number(isHeld));
    return isHeld;
  }

  async #mayGoOn(): Promise<boolean> {
    return !this.#stop.signal.aborted && await this.#hold(this.fleet.config.reaper.lock_ttl);
  }

  async #work(): Promise<void> {
    const [{ log, config: { reaper: { interval, lock_ttl } } }, { signal }] = [
      this.fleet,
      this.#stop,
    ];
    const pauseMs = Math.min(interval, lock_ttl / 3, 60_000);
    // Give agents time to reconnect before the first cleanup pass.
    for (
      let dueMs = Date.now() + pauseMs;
      !signal.aborted;
      await systemClock.sleep(pauseMs, signal)
    ) {
      if (!await this.#mayGoOn() || Date.now() < dueMs) continue;
      dueMs = Date.now() + interval;
      await this.#copyPresence().catch((error) =>
        log.warn("failed to copy the connection status of hosts to the database", { error })
      );
      for (const id of Object.keys(RULES) as RuleName[]) {
        await this.#apply(id).catch((error) => log.warn("cleanup rule failed", { id, error }));
      }
    }
    await this.#hold(1);
  }

  async #copyPresence(): Promise<void> {
    const { sql, presence, config: { reaper } } = this.fleet;
    for (let after = ""; !reaper.dry_run && await this.#mayGoOn();) {
      const page = await sql`select sid from souls where sid > ${after} and transport = 'agent'
        order by sid limit ${reaper.batch_size}`;
      const sids = page.map(({ sid }) => String(sid));
      if (sids.length === 0) return;
      after = String(sids.at(-1));
      const [online, seen] = await Promise.all([presence.online(sids), presence.lastSeen(sids)]);
      const rows = sids.map((sid) => ({ sid, online: online.has(sid), ...seen.get(sid) }));
      await sql`update souls s set status = c.status, last_seen_at = coalesce(at, last_seen_at),
          last_seen_by = coalesce(kid, last_seen_by)
        from (
          select sid, kid, to_timestamp("atMs" / 1000) as at, case when online then 'connected'
            when exists (select 1 from soul_seeds where sid = r.sid and expires_at > now())
            then 'disconnected' else 'expired' end as status
          from jsonb_to_recordset(${json(sql, rows)})
            as r(sid text, online boolean, kid text, "atMs" numeric)) c
        where s.sid = c.sid and s.status in ('connected', 'disconnected', 'expired')
          and (s.status <> c.status or at > coalesce(last_seen_at, '-infinity'))`;
    }
  }

  async #apply(rule: RuleName): Promise<void> {
    const { sql: database, log, config: { reaper } } = this.fleet;
    const [{ table, key, isDead }, { enabled, max_age, dry_run }] = [
      RULES[rule],
      reaper.rules[rule],
    ];
    if (!enabled) return;
    const old = database`now() - make_interval(secs => ${max_age / 1000})`;
    const dead = database`from ${database(table)} t where ${isDead(database, old)}`;
    if (dry_run || reaper.dry_run) {
      const [row] = await database`select count(*)::int ${dead}`;
      log.info("dry run: cleanup would delete rows", { id: rule, count: row?.count });
    } else {
      for (let count = reaper.batch_size; count === reaper.batch_size && await this.#mayGoOn();) {
        count = await database.begin(async (sql) => {
          await sql`select pg_advisory_xact_lock(hashtext('keeper reaper'))`;
          const gone = await sql`delete from ${sql(table)} where ${sql(key)} = any(array(
              select ${sql(key)} ${dead} limit ${reaper.batch_size} for update skip locked))
            returning ${sql(key)}`;
          for (const { sid } of rule === "dead_souls" ? gone : []) {
            await writeAudit(sql, { aid: null, source: "keeper_internal" }, "soul.deleted", {
              sid,
            });
          }
          return gone.count;
        });
        this.#purged.inc({ rule }, count);
        if (count > 0) log.info("cleanup deleted rows", { id: rule, count });
      }
    }
    this.#executions.inc({ rule });
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    return this.#working;
  }
}
