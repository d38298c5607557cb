// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a real Prometheus with the rules and dashboard queries of `deploy/monitoring/`. @module */

import { deepStrictEqual } from "node:assert/strict";
import { startChild } from "../../lib/base/child.ts";
import { ROOT } from "../../scripts/tree.ts";
import { hasProgram } from "./run_program.ts";
import { freeTcpPort } from "./ports.ts";
import { within } from "./server_process.ts";

/** The folder with the rules and dashboards. */
export const MONITORING = `${ROOT}/deploy/monitoring`;

/** Whether Prometheus and promtool are installed. */
export const HAS_PROMETHEUS = hasProgram("prometheus") && hasProgram("promtool");

type Product = "batuta" | "keeper";

interface Dashboard {
  readonly templating: { readonly list: readonly { readonly query: string }[] };
  readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[];
}

const DEADLINE_MS = 120_000;

/** The queries of a dashboard's panels and variables, as Grafana sends them for all clusters. */
function readQueries(product: Product): string[] {
  const { templating, panels }: Dashboard = JSON.parse(
    Deno.readTextFileSync(`${MONITORING}/${product}-dashboard.json`),
  );
  const variables = templating.list.flatMap(({ query }) => {
    const [, series, label] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? [];
    return series === undefined ? [] : `${series} and on (${label}) {${label}!="", job="$job"}`;
  });
  return [...variables, ...panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))]
    .map((query) =>
      query.replaceAll("$job", product).replaceAll("$cluster", ".+")
        .replace(/\$__(?:rate_interval|range)/g, "5m")
    );
}

/** Why a query shows no number; `undefined` if it shows one. */
async function findProblem(address: string, query: string): Promise<string | undefined> {
  try {
    const reply = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`);
    const { data, error = "no data" } = await reply.json();
    const series: readonly { readonly value: [number, string] }[] = data?.result ?? [];
    return series.some(({ value }) => Number.isFinite(Number(value[1]))) ? undefined : error;
  } catch (error) {
    return String(error);
  }
}

/**
 * Scrapes the targets until every query of the product's dashboard, and every query in `also`,
 * has returned a number.
 *
 * @param makeTraffic Called repeatedly, for the queries that need counters to increase.
 */
export async function checkDashboard(
  product: Product,
  targets: readonly string[],
  also: readonly string[],
  makeTraffic: () => Promise<unknown> = () => Promise.resolve(),
): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  // A scrape's timeout cannot exceed its interval, and a busy machine needs some time.
  const config = {
    global: { scrape_interval: "2s" },
    rule_files: [`${MONITORING}/${product}-rules.yaml`],
    scrape_configs: [{ job_name: product, static_configs: [{ targets }] }],
  };
  await Deno.writeTextFile(`${folder}/prometheus.yaml`, JSON.stringify(config));
  const address = `127.0.0.1:${freeTcpPort()}`;
  cleanup.defer(
    startChild("prometheus", [
      `--config.file=${folder}/prometheus.yaml`,
      `--storage.tsdb.path=${folder}/data`,
      `--web.listen-address=${address}`,
    ], { endsBy: "KILL" }).close,
  );
  const open = new Map([...readQueries(product), ...also].map((query) => [query, "not asked"]));
  const askAll = async (): Promise<boolean> => {
    for (const query of open.keys()) {
      const problem = await findProblem(address, query);
      if (problem === undefined) open.delete(query);
      else open.set(query, problem);
    }
    return open.size === 0;
  };
  let roundMs = 0;
  await within(DEADLINE_MS, "every query returns data", async () => {
    if (Date.now() < roundMs) return false;
    roundMs = Date.now() + 1_000;
    await makeTraffic();
    return await askAll();
  }).finally(() => deepStrictEqual(Object.fromEntries(open), {}));
}
