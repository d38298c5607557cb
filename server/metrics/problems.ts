// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines the metric that counts open problems. @module */

import type { Registry } from "prom-client";
import { readOpenProblems } from "../view/explain/open_problems.ts";
import { scrapedGauge } from "./scraped_gauge.ts";

/** Counts the resources with each problem. The first scrape builds the machine table. */
export function problemMetrics(
  registry: Registry,
  source: Parameters<typeof readOpenProblems>[0] & { readonly signal: AbortSignal },
): void {
  scrapedGauge(registry, {
    name: "batuta_problems",
    help:
      "Machines and other resources with an open problem, as `ctl explain` lists them; the cluster is empty outside clusters",
    labelNames: ["cluster", "code", "severity"],
  }, async (add) => {
    if (source.signal.aborted) return;
    const groups = Map.groupBy(
      await readOpenProblems(source),
      ({ cluster, reason }) => `${cluster} ${reason.code} ${reason.severity}`,
    );
    for (const [first, ...others] of groups.values()) {
      if (first) add(1 + others.length, first.cluster, first.reason.code, first.reason.severity);
    }
  });
}
