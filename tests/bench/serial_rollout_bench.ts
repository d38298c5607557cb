// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the server's CPU for a sysctl that reaches one worker at a time, with 30 pods on each. Only
 * the third to eighth workers are measured, while all others still wait. The sizes are numbers of
 * workers, at least eight.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createResource } from "../support/server_process.ts";
import { describeCounts, readCounts } from "./clusters_counts.ts";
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

const [SKIPPED, TURNS] = [2, sized(6, 1)];
const SETTLE_MS = sized(10_000, 0);
const ROLLOUT_MS = 30 * 60_000;

/** Unlike a label, it needs the drain rule's permission for each worker. */
const SYSCTL = "vm.max_map_count";

const IS_PATCHED = goal(
  ClusterMachineConfigStatus,
  (spec) => spec.redactedCurrentMachineConfig.includes(SYSCTL) && !spec.gate,
);

/** The CPU for each worker of the current executable, by size. */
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
  await untilAll(state, IS_PATCHED, SKIPPED, signal);
  const counts = await readCounts(apiPort);
  const [startMs, beforeMs] = [performance.now(), await cpuMs(pid)];
  await untilAll(state, IS_PATCHED, SKIPPED + TURNS, signal);
  const [seconds, cpuSeconds] = [secondsSince(startMs), (await cpuMs(pid) - beforeMs) / 1000];
  console.error(describeCounts(await readCounts(apiPort, counts), TURNS));
  const cost = cpuSeconds / TURNS;
  COSTS.getOrInsert(workers, cost);
  const name = `${workers.toLocaleString("en")} workers`;
  return [
    [`${name}: CPU for each worker`, 1000 * cost, "ms"],
    [`${name}: time for each worker`, seconds / TURNS, "s"],
  ];
}

await compare(
  readSizes(...sized([100], [8])).map((workers) => (program) => measure(program, workers)),
);
const [first, ...larger] = COSTS;
for (const [workers, cost] of first ? larger : []) {
  const [fewest = NaN, least = NaN] = first ?? [];
  const name = `CPU of the whole rollout on ${
    workers.toLocaleString("en")
  } workers against ${fewest}`;
  show(name, workers * cost / (fewest * least), "×");
}
