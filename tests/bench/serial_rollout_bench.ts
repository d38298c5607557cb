// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the server's CPU for a sysctl that reaches one worker at a time, with 30 pods on each. Only
 * the third to sixth workers are measured, while all others still wait. The sizes are numbers of
 * workers, at least six. A baseline runs only up to 100.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createResource } from "../support/server_process.ts";
import { type Counts, describeCounts, readCounts } from "./clusters_counts.ts";
import { cpuMs, sized } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import { secondsSince, show } from "./fleet_site.ts";
import { PODS_PER_NODE } from "./pods_cluster.ts";
import {
  CLUSTER,
  compare,
  type Figure,
  goal,
  readSizes,
  startCluster,
  WORKERS,
} from "./rollout_site.ts";

const [SKIPPED, TURNS] = [2, sized(4, 1)];
const SETTLE_MS = sized(15_000, 0);
const MAX_BASELINE_WORKERS = 100;
const ROLLOUT_MS = 30 * 60_000;

/** Unlike a label, it needs the drain rule's permission for each worker. */
const SYSCTL = "vm.max_map_count";

const IS_PATCHED = goal(
  ClusterMachineConfigStatus,
  (spec) => spec.redactedCurrentMachineConfig.includes(SYSCTL) && !spec.gate,
);

/** The CPU of a whole rollout with the current executable, by size. */
const COSTS = new Map<number, number>();

async function measure(program: string, workers: number): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const layout = { controlPlanes: 1, workers, speed: 50, maxParallelism: 1 };
  const { server, lab } = await startCluster(cleanup, program, layout);
  const { state, pid, apiPort } = server;
  await lab.ask({ pods: PODS_PER_NODE * workers });
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "2s" });
  await systemClock.sleep(SETTLE_MS);

  const signal = AbortSignal.timeout(ROLLOUT_MS);
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: WORKERS };
  const data = `machine: {sysctls: {${SYSCTL}: "262144"}}`;
  await createResource(state, ConfigPatch, "500-sysctl", { data }, labels);
  // A second watch would make the server send all statuses again, within the measured time.
  const patched = new Set<string>();
  const readUsage = async () => [performance.now(), await cpuMs(pid)] as const;
  let start: Promise<readonly [Counts, readonly [number, number]]> | undefined;
  const holds: typeof IS_PATCHED.holds = (raw) => {
    if (IS_PATCHED.holds(raw)) patched.add(raw.metadata.id);
    if (patched.size === SKIPPED) {
      start ??= readCounts(apiPort).then(async (counts) => [counts, await readUsage()] as const);
    }
    return patched.has(raw.metadata.id);
  };
  await untilAll(state, { ...IS_PATCHED, holds }, SKIPPED + TURNS, signal);
  ok(start);
  const [counts, [startMs, beforeMs]] = await start;
  const [seconds, cpuSeconds] = [secondsSince(startMs), (await cpuMs(pid) - beforeMs) / 1000];
  console.error(describeCounts(await readCounts(apiPort, counts), TURNS));
  const cost = cpuSeconds / TURNS;
  COSTS.getOrInsert(workers, workers * cost);
  const name = `${workers.toLocaleString("en")} workers`;
  return [
    [`${name}: CPU for each worker`, 1000 * cost, "ms"],
    [`${name}: time for each worker`, seconds / TURNS, "s"],
  ];
}

await compare(
  readSizes(...sized([100], [8])).map((workers) => (program, release) =>
    release === "baseline" && workers > MAX_BASELINE_WORKERS
      ? Promise.resolve([])
      : measure(program, workers)
  ),
);
const [[fewest, least] = [NaN, NaN], ...larger] = COSTS;
for (const [workers, whole] of larger) {
  const name = `CPU of a rollout on ${workers.toLocaleString("en")} workers against ${fewest}`;
  show(name, whole / least, "×");
}
