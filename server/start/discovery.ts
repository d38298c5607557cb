// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the embedded discovery service. @module */

import type { Registry } from "prom-client";
import { systemClock } from "../../lib/base/clock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import type { TunnelNet } from "../../link/tunnel_net.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { usesEmbeddedDiscovery } from "../../resources/cluster/embedded_discovery.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { EMBEDDED_DISCOVERY_URL } from "../../talos/config/embedded_discovery.ts";
import { createDiscoveryServices, type DiscoveryServices } from "../../talos/discovery.ts";
import { DISCOVERY_PORT } from "../config/tunnel_ports.ts";
import {
  authorizeByClusterId,
  authorizeMembers,
  clusterKeysOf,
} from "../machine_services/discovery/callers.ts";
import { AffiliateStore } from "../machine_services/discovery/persistence.ts";
import { discoveryService } from "../machine_services/discovery/service.ts";
import { AffiliateTable } from "../machine_services/discovery/table.ts";
import { Watchers } from "../machine_services/discovery/watchers.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import { listenConfigured } from "./api_port.ts";
import { closeRpc, type Context, inBackground } from "./context.ts";
import { serveRpcInTunnel } from "./tunnel_services.ts";

/** A node has one watch and one other call at a time, and its largest request is about 25 KiB. */
const RPC_LIMITS = { maxMessageBytes: 64 * 1024, maxConcurrentStreams: 8 };

/** How often entries are expired and saved. */
const ROUND_MS = 1_000;

/**
 * Starts the service if it is enabled. Returns the services from which the server deletes the
 * entries of removed machines: the configured ones and its own.
 */
export async function startDiscovery(
  context: Context,
  state: StateCore,
  net: TunnelNet,
): Promise<DiscoveryServices> {
  const { config, signal, registry } = context;
  const external = createDiscoveryServices(config.discoveryServices);
  const watchers = new Watchers();
  const store = new AffiliateStore(state);
  const table = new AffiliateTable(() => performance.now(), (cluster, id, isDropped) => {
    store.markChanged(cluster, id);
    watchers.notify(cluster, id, isDropped);
  });
  registerMetrics(registry, table, watchers);
  warnAboutClusters(context, state);
  if (!config.discovery.enabled) return external;
  store.load(table);
  keepSaving(context, table, store);
  signal.addEventListener("abort", () => watchers.endAll(), { once: true });
  if (config.wireguard.enabled) {
    const authorize = authorizeMembers(state);
    await serveRpcInTunnel(context, net, DISCOVERY_PORT, {
      services: [discoveryService({ table, watchers, authorize, reportsClientIp: false })],
      limits: { ...RPC_LIMITS, maxConnectionsPerPeer: 32 },
    });
  }
  serveOuterPort(context, state, table, watchers);
  return {
    origins: [...external.origins, EMBEDDED_DISCOVERY_URL],
    remove: async (origin, entry, signal) => {
      if (origin !== EMBEDDED_DISCOVERY_URL) return await external.remove(origin, entry, signal);
      for (const key of clusterKeysOf(state, entry.clusterId)) table.delete(key, entry.affiliateId);
    },
  };
}

function serveOuterPort(
  context: Context,
  state: StateCore,
  table: AffiliateTable,
  watchers: Watchers,
): void {
  const { config: { discovery: { bindAddress, tls } }, log, observer, cleanup } = context;
  if (bindAddress === undefined) return;
  const authorize = authorizeByClusterId(state);
  const services = [discoveryService({ table, watchers, authorize, reportsClientIp: true })];
  const server = createRpcServer({ services, limits: RPC_LIMITS, log, observer });
  const { host: hostname, port } = bindAddress;
  const listener = listenConfigured(context, { hostname, port, alpn: ["h2"] }, tls);
  inBackground(context, server.serve(listener));
  cleanup.defer(() => closeRpc(server, listener));
}

/** Expires and saves entries until the server stops, and saves once more after the last call. */
function keepSaving({ log, cleanup }: Context, table: AffiliateTable, store: AffiliateStore): void {
  const stop = new AbortController();
  const saving = (async () => {
    for (let isLast = false; !isLast;) {
      await systemClock.sleep(ROUND_MS, stop.signal);
      isLast = stop.signal.aborted;
      table.expire();
      // The store's health reports a failure, and the next round tries again.
      await store.save(table).catch((error) => log.debug("discovery entries not saved", { error }));
    }
  })();
  cleanup.defer(() => {
    stop.abort();
    return saving;
  });
}

function warnAboutClusters({ config, log }: Context, state: StateCore): void {
  for (const resource of listResources(state, Cluster)) {
    if (resource.spec.features?.useEmbeddedDiscoveryService !== true) continue;
    const cluster = resource.metadata.id;
    const version = peekResource(state, ClusterConfigVersion, cluster);
    if (version === undefined) continue;
    if (!usesEmbeddedDiscovery(resource, version)) {
      const reason = "an earlier release ignored the feature; unset it and set it again";
      log.warn("useEmbeddedDiscoveryService has no effect", { cluster, reason });
    } else if (!config.discovery.enabled) {
      const reason = "discovery.enabled is false";
      log.warn("cluster cannot reach the embedded discovery service", { cluster, reason });
    }
  }
}

function registerMetrics(registry: Registry, table: AffiliateTable, watchers: Watchers): void {
  scrapedGauge(registry, {
    name: "batuta_discovery_affiliates",
    help: "Entries in the embedded discovery service",
  }, (add) => add(table.size));
  scrapedGauge(registry, {
    name: "batuta_discovery_watches",
    help: "Open watches of the embedded discovery service; each connected machine has one",
  }, (add) => add(watchers.size));
}
