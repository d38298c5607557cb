// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Registers the metrics of the server process, and those of its machines and clusters.
 *
 * A scrape reads the state and the table of `server/view/fleet/`, and never waits for a machine.
 *
 * @module
 */

import { join } from "node:path";
import type { Registry } from "prom-client";
import { systemClock } from "../../lib/base/clock.ts";
import { VERSION } from "../../lib/base/version.ts";
import type { Expiry } from "../../controllers/fleet/alerts/server.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { TalosApi } from "../../talos/api.ts";
import { apiDirectoryOf } from "../config/api_url.ts";
import { clusterMetrics } from "../metrics/clusters.ts";
import { etcdMetrics } from "../metrics/etcd.ts";
import { createExpiryReader } from "../metrics/expiries.ts";
import { machineMetrics } from "../metrics/machines.ts";
import { problemMetrics } from "../metrics/problems.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import type { Context } from "./context.ts";
import { sharedFleet } from "./fleet.ts";

/**
 * Registers the metrics that a standby server has too, and returns the function to call when the
 * server becomes active.
 */
export function processMetrics(registry: Registry): () => void {
  let isLeader = false;
  scrapedGauge(registry, {
    name: "batuta_leader",
    help: "1 on the active server; 0 on a standby, and while the state is being opened",
  }, (add) => add(isLeader));
  scrapedGauge(registry, {
    name: "batuta_build_info",
    help: "Always 1. The label has the version of the server",
    labelNames: ["version"],
  }, (add) => add(1, VERSION));
  scrapedGauge(registry, {
    name: "process_resident_memory_bytes",
    help: "Resident memory of the server",
  }, (add) => add(Deno.memoryUsage().rss));
  return () => void (isLeader = true);
}

/** Creates the function that lists the expiring certificates and keys of a server. */
export function expiriesOf({ config, tlsListeners }: Context, state: StateCore): () => Expiry[] {
  return createExpiryReader(state, () => [
    ...tlsListeners.map(({ port, certFile }) => (
      { kind: "tls_certificate", name: `port ${port}`, path: certFile } as const
    )),
    ...[config.state.kind === "etcd" ? config.state.etcd.certificate ?? [] : []].flat()
      .map((path) => ({ kind: "tls_certificate", name: "etcd client", path } as const)),
    { kind: "api_ca", name: "built-in", path: join(apiDirectoryOf(config), "ca.pem") },
  ]);
}

/** Registers the metrics of the active server. They cost nothing before the first scrape. */
export function startFleetMetrics(
  context: Context,
  state: StateCore,
  talos: TalosApi,
  isResynced: () => boolean,
): void {
  const { registry, signal } = context;
  const clock = systemClock;
  const expiries = expiriesOf(context, state);
  machineMetrics(registry, sharedFleet(context, state), { clock, signal }, isResynced);
  problemMetrics(registry, { state, fleet: sharedFleet(context, state), clock, signal });
  clusterMetrics(registry, state, clock);
  etcdMetrics(registry, { state, talos, clock, signal });
  scrapedGauge(registry, {
    name: "batuta_expiry_timestamp_seconds",
    help:
      "When a certificate or key expires, by kind: tls_certificate, api_ca, cluster_ca, service_account_key or join_token",
    labelNames: ["kind", "name", "cluster"],
  }, (add) => {
    for (const { kind, name, cluster, expiresMs } of expiries()) {
      add(expiresMs / 1000, kind, name, cluster);
    }
  });
}
