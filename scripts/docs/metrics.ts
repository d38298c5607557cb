// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders the metrics reference. The server's metrics come from the registry of a running server.
 * A Keeper cannot start without its databases, so its metrics are read from the source.
 *
 * @module
 */

import { Registry } from "prom-client";
import { createLogger } from "../../lib/base/log.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { scrapedGaugesOf } from "../../server/metrics/scraped_gauge.ts";
import { startServer } from "../../server/serve.ts";
import { machineStoreMetrics } from "../../server/start/metrics.ts";
import { registryMetrics } from "../../server/start/registry.ts";
import { createCounters } from "../../soulstack/keeper/counters.ts";
import { isTest, listFiles, readFiles } from "../tree.ts";
import { code, page, sentence, table } from "./markdown.ts";

interface Metric {
  readonly name: string;
  readonly type: string;
  readonly labels: readonly string[];
  readonly help: string;
}

async function readRegistry(registry: Registry): Promise<Metric[]> {
  const registered = (await registry.getMetricsAsJSON()).map(({ name, type, help }) => ({
    name,
    type: String(type),
    labels: Reflect.get(registry.getSingleMetric(name) ?? {}, "labelNames") ?? [],
    help,
  }));
  const scraped = scrapedGaugesOf(registry).map(({ name, help, labelNames = [] }) => (
    { name, type: "gauge", labels: labelNames, help }
  ));
  return [...registered, ...scraped];
}

async function serverMetrics(): Promise<Metric[]> {
  const directory = await Deno.makeTempDir();
  try {
    const config = parseConfig(JSON.stringify({
      machineApiAdvertisedUrl: "grpc://127.0.0.1:8090",
      kubernetesReleases: { discover: false },
      api: { bindAddress: "127.0.0.1:0" },
      siderolink: { bindAddress: "127.0.0.1:0", allowLocalAdvertised: true },
      wireguard: { enabled: false, advertisedEndpoint: "127.0.0.1:50180" },
      state: { kind: "memory" },
      machineStore: { path: `${directory}/machines.sqlite` },
      imageFactory: { baseUrl: "http://127.0.0.1:1", pxeBaseUrl: "http://127.0.0.1:1" },
      compression: { download: false, dictionaryPath: `${directory}/dictionary` },
    }));
    const server = await startServer(config, { log: createLogger({ level: "error" }) });
    // This server has no tunnel, so it has not opened the machine store.
    machineStoreMetrics(server.registry);
    registryMetrics(server.registry, () => 0);
    return await readRegistry(server.registry).finally(() => server.close());
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

const KEEPER_METRIC =
  /new (Counter|Gauge|Histogram)\(\{\s*name: "(\w+)",\s*help:\s*"([^"]*)",(?:\s*labelNames: (\[.*\]))?/g;

async function keeperMetrics(): Promise<Metric[]> {
  const registry = new Registry();
  createCounters(registry);
  const files = listFiles().filter((file) => file.startsWith("soulstack/keeper/") && !isTest(file));
  const declared = [...readFiles(files).values()].flatMap((source) =>
    Array.from(source.matchAll(KEEPER_METRIC), ([, type = "", name = "", help = "", labels]) => ({
      name,
      type: type.toLowerCase(),
      labels: JSON.parse(labels ?? "[]"),
      help,
    }))
  );
  return [...await readRegistry(registry), ...declared];
}

function renderTable(metrics: readonly Metric[]): string {
  return table(
    ["Metric", "Type", "Labels", "Description"],
    metrics.toSorted((a, b) => a.name < b.name ? -1 : 1).map(({ name, type, labels, help }) => [
      code(name),
      type,
      labels.map(code).join(", "),
      sentence(help),
    ]),
  );
}

/** Throws if the sources declare a metric that this generator has not found. */
function requireComplete(metrics: readonly Metric[]): void {
  const files = listFiles().filter((file) =>
    /^(?:server|soulstack)\/.*\.ts$/.test(file) && !isTest(file)
  );
  for (const [file, source] of readFiles(files)) {
    for (const [, declared] of source.matchAll(/name: "((?:batuta|keeper)_\w+)"/g)) {
      if (metrics.some(({ name }) => name === declared)) continue;
      throw new Error(`${file} declares "${declared}": make scripts/docs/metrics.ts register it`);
    }
  }
}

/** Renders `docs/reference/metrics.md`. */
export async function renderMetrics(): Promise<string> {
  const [server, keeper] = [await serverMetrics(), await keeperMetrics()];
  requireComplete([...server, ...keeper]);
  return page("Metrics reference", "the metric declarations", [
    "## Server",
    "The API port serves these Prometheus metrics at `/metrics`. See\n" +
    "[Monitoring](../operate/alerts.md) for access and alerting rules.",
    renderTable(server),
    "## Keeper",
    "A [Keeper](../soul-stack/keeper.md) serves these metrics at `127.0.0.1:9090/metrics`.",
    renderTable(keeper),
  ]);
}
