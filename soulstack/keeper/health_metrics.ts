// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the metrics that a Keeper reads from its backends and certificate files. All instances
 * report the same counts, because the counts come from the database.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { Gauge } from "prom-client";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { type Backends, listUnreachable, PROBE_MS } from "./backends.ts";
import { DRIFT_RESULTS } from "./store/incarnations.ts";

const BACKENDS = ["PostgreSQL", "Redis", "Vault"];

/** Each value has a series, so that alerts and dashboards can compare with 0. */
const STATUSES = {
  agents: ["pending", "active", "expired", "revoked"],
  incarnations: [
    "ready",
    "applying",
    "error_locked",
    "migration_failed",
    "drift",
    "destroying",
    "destroy_failed",
  ],
};

/** Agents renew a certificate in its last 24 hours, so a connected agent is never counted. */
async function readCounts({ sql }: Backends): Promise<ReadonlyMap<string, number>> {
  const rows = await sql`
    select 'agents ' || case when status in ('connected', 'disconnected') then 'active'
      else status end as key, count(*) from souls where transport = 'agent' group by 1
    union all select 'incarnations ' || status, count(*) from incarnations group by 1
    union all select 'drift ' || drift_check_of(i), count(*) from incarnations i group by 1
    union all select 'runs', count(*) from runs where status = 'applying'
    union all select 'skipped', count(*) from cadences
      where enabled and last_error is not null or starts_with(last_error, 'Stopped by the upgrade')
    union all select 'expiring', count(*) from soul_seeds
      where status = 'active' and expires_at between now() and now() + interval '12 hours'`;
  return new Map(rows.map(({ key, count }) => [String(key), Number(count)]));
}

/** Concurrent callers share one call, so that a backend that hangs does not collect queries. */
function shared<T>(call: () => Promise<T>): () => Promise<T> {
  let running: Promise<T> | undefined;
  return () => running ??= call().finally(() => running = undefined);
}

/** A scrape must succeed while PostgreSQL is down, because it reports that. */
async function unlessLate<T>(work: Promise<T>): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => late.resolve(undefined), PROBE_MS);
  const result = await Promise.race([work.catch(() => undefined), late.promise]);
  clearTimeout(timer);
  return result;
}

function countMetrics(backends: Backends): void {
  const registers = [backends.metrics];
  const query = shared(() => readCounts(backends));
  const report = async (gauge: Gauge, key: string, statuses?: readonly string[]) => {
    const counts = await unlessLate(query());
    gauge.reset();
    if (counts === undefined) return gauge.remove({});
    if (statuses === undefined) return gauge.set(counts.get(key) ?? 0);
    for (const status of statuses) gauge.set({ status }, counts.get(`${key} ${status}`) ?? 0);
  };
  const agents: Gauge = new Gauge({
    name: "keeper_agents",
    help: "Hosts with an agent, by status: pending (not enrolled yet), active, expired or revoked.",
    labelNames: ["status"],
    registers,
    collect: () => report(agents, "agents", STATUSES.agents),
  });
  const incarnations: Gauge = new Gauge({
    name: "keeper_incarnations",
    help: "Incarnations by status.",
    labelNames: ["status"],
    registers,
    collect: () => report(incarnations, "incarnations", STATUSES.incarnations),
  });
  const drift: Gauge = new Gauge({
    name: "keeper_incarnation_drift_checks",
    help: "Incarnations by the result of their last drift check: clean, drifted or unchecked.",
    labelNames: ["status"],
    registers,
    collect: () => report(drift, "drift", DRIFT_RESULTS),
  });
  const runs: Gauge = new Gauge({
    name: "keeper_runs_active",
    help: "Runs in progress on all instances.",
    registers,
    collect: () => report(runs, "runs"),
  });
  const skipped: Gauge = new Gauge({
    name: "keeper_schedules_skipped",
    help: "Schedules that started no batch job when they were last due, or that an upgrade paused.",
    registers,
    collect: () => report(skipped, "skipped"),
  });
  const expiring: Gauge = new Gauge({
    name: "keeper_agent_certificates_expiring",
    help: "Agents that have not renewed a certificate that expires within 12 hours.",
    registers,
    collect: () => report(expiring, "expiring"),
  });
}

/** Registers the metrics. The listeners must have started, which proves that their files are valid. */
export function reportHealth(backends: Backends): void {
  const registers = [backends.metrics];
  const probe = shared(() => listUnreachable(backends));
  new Gauge({
    name: "keeper_backend_up",
    help: "1 if this instance reaches a backend: PostgreSQL, Redis or Vault.",
    labelNames: ["backend"],
    registers,
    async collect() {
      const unreachable = await probe();
      for (const backend of BACKENDS) this.set({ backend }, Number(!unreachable.includes(backend)));
    },
  });
  countMetrics(backends);
  const expiry = new Gauge({
    name: "keeper_certificate_expiry_timestamp_seconds",
    help: "When a certificate that this instance read at startup expires.",
    labelNames: ["certificate"],
    registers,
  });
  const { grpc: { bootstrap, event_stream }, openapi } = backends.config.listen;
  const files = {
    api: openapi.tls.cert,
    bootstrap: bootstrap.tls.cert,
    event_stream: event_stream.tls.cert,
    agent_ca: event_stream.tls.ca,
  };
  for (const [certificate, path] of Object.entries(files)) {
    if (!path) continue;
    const { validTo } = new X509Certificate(readKeyFile(path));
    expiry.set({ certificate }, Date.parse(validTo) / 1000);
  }
}
