// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the registry mirror, and keeps the offered versions in line with the bundles. @module */

import { join } from "node:path";
import { Counter, type Registry } from "prom-client";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { TunnelNet } from "../../link/tunnel_net.ts";
import { openPullThroughCache } from "../../adapters/registry/cache.ts";
import { serveFiles } from "../../adapters/registry/http.ts";
import { registryUrl } from "../../adapters/registry/reference.ts";
import { registryHandler } from "../../adapters/registry/service.ts";
import { type BundleStore, openBundleStore } from "../../adapters/registry/store.ts";
import { scrapedGauge } from "../metrics/scraped_gauge.ts";
import { offersOf } from "../services/bundles/offers.ts";
import { offlineFactory } from "../services/bundles/offline_factory.ts";
import type { Config } from "../config/parse_config.ts";
import { registryDirectory } from "../config/registry_section.ts";
import { REGISTRY_PORT } from "../config/tunnel_ports.ts";
import { seedTalosVersions } from "../seed/versions.ts";
import { listenConfigured } from "./api_port.ts";
import { type Context, inBackground } from "./context.ts";
import { listenInTunnel } from "./tunnel_services.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";

/** How often the directory is checked for imported and removed bundles. */
const CHECK_MS = 1000;
const RETRY_MS = 30_000;

/** Opens the imported bundles, and derives the parts of the context that depend on them. */
export async function openBundles(
  config: Config,
): Promise<Pick<Context, "bundles" | "offers" | "offlineFactory">> {
  const directory = registryDirectory(config);
  const bundles = await Deno.mkdir(directory, { recursive: true })
    .then(() => openBundleStore(directory)).catch((cause) => {
      const message = `Cannot open "${directory}": check "registry.directory" and its owner`;
      throw new CodedError("failedPrecondition", message, { cause });
    });
  return {
    bundles,
    offers: withBundledVersions(config, bundles),
    offlineFactory: config.registry.offline ? offlineFactory(bundles) : undefined,
  };
}

/** The configuration with the versions of the bundles. */
function withBundledVersions(config: Config, bundles: BundleStore): Config {
  const { offline } = config.registry;
  return {
    ...config,
    imageFactory: { ...config.imageFactory, ...offline && { kubernetesVersions: [] } },
    get talosVersions() {
      return currentOffers(config, bundles).versions;
    },
  };
}

function currentOffers(config: Config, { catalogue }: BundleStore) {
  return offersOf(catalogue, {
    sources: config.images,
    configured: config.talosVersions,
    isOffline: config.registry.offline,
  });
}

/** Registers the registry's metrics, and returns the function that counts a request. */
export function registryMetrics(
  registry: Registry,
  cacheBytes: () => number,
): (result: string) => void {
  const requests = new Counter({
    name: "batuta_registry_requests_total",
    help: "Requests for manifests and blobs, by result: bundle, cache, missing or error",
    labelNames: ["result"],
    registers: [registry],
  });
  scrapedGauge(registry, {
    name: "batuta_registry_cache_bytes",
    help: "Size of the registry's pull-through cache",
  }, (add) => add(cacheBytes()));
  return (result) => requests.inc({ result });
}

/** Serves the registry on its own port and in the tunnel. Returns the number of its own port. */
export async function startRegistry(
  context: Context,
  store: BundleStore,
  state: StateCore,
  net: TunnelNet,
): Promise<number> {
  const { config, log, cleanup, signal } = context;
  const { bindAddress, tls, pullThrough } = config.registry;
  const cache = pullThrough.origins.length === 0 ? undefined : await openPullThroughCache({
    directory: join(registryDirectory(config), "cache"),
    origins: new Map(pullThrough.origins.map(({ host, url }) => [host, url ?? registryUrl(host)])),
    maxBytes: pullThrough.maximumSize,
    clock: systemClock,
    log,
    signal,
  });
  cleanup.defer(() => cache?.settle());
  if (cache !== undefined) context.expendable.unshift([registryDirectory(config), cache]);
  const count = registryMetrics(context.registry, () => cache?.usedBytes ?? 0);
  const handler = registryHandler({ store, cache, log, count });
  const serve = (listener: Parameters<typeof serveFiles>[0]): number => {
    const serving = serveFiles(listener, handler);
    inBackground(context, serving);
    cleanup.defer(() => {
      listener.close();
      return serving;
    });
    return listener.port;
  };
  const at = { hostname: bindAddress.host, port: bindAddress.port, alpn: ["http/1.1"] };
  const port = serve(listenConfigured(context, at, tls));
  if (config.wireguard.enabled) serve(await listenInTunnel(context, net, REGISTRY_PORT));
  const following = followBundles(context, store, state);
  cleanup.defer(() => following);
  return port;
}

async function followBundles(context: Context, store: BundleStore, state: StateCore) {
  const { config, log, signal } = context;
  for (let isStale = true; !signal.aborted; await systemClock.sleep(CHECK_MS, signal)) {
    try {
      isStale = await store.refresh() || isStale;
      if (!isStale || signal.aborted) continue;
      await seedTalosVersions(deferring(state), context.offers ?? config);
      isStale = false;
      for (const { name, problem } of store.bundles) {
        if (problem !== undefined) log.warn("bundle is damaged", { id: name, reason: problem });
      }
      for (const reason of currentOffers(config, store).problems) {
        log.warn("version of a bundle is not offered", { reason });
      }
      context.announcements.announce("bundles");
      log.info("bundles loaded", { count: store.bundles.length });
    } catch (error) {
      if (!signal.aborted) log.warn("cannot load the imported bundles", { error });
      await systemClock.sleep(RETRY_MS, signal);
    }
  }
}
