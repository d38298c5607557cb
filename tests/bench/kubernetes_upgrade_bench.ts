// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures a Kubernetes upgrade of three control planes, with the default timers. The sizes are
 * numbers of workers. `BATUTA_BENCH_SPEED` sets the pace of the machines; 1 is that of real ones.
 * A set of more than ten workers has `maxParallelism: 10`, which releases up to 0.5.0 ignore here.
 *
 * @module
 */

import { KubernetesUpgradeStatus } from "../../resources/kubernetes/upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createResource } from "../support/server_process.ts";
import { sized } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import { secondsSince } from "./fleet_site.ts";
import {
  CLUSTER,
  compare,
  type Figure,
  goal,
  NEXT,
  readSizes,
  setVersion,
  startCluster,
} from "./rollout_site.ts";

const UPGRADE_MS = 60 * 60_000;
const MAX_PARALLELISM = 10;
const SPEED = Number(Deno.env.get("BATUTA_BENCH_SPEED") || 50);

async function measure(program: string, workers: number): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const isParallel = workers > MAX_PARALLELISM;
  const { server } = await startCluster(cleanup, program, {
    controlPlanes: 3,
    workers,
    speed: SPEED,
    maxParallelism: isParallel ? MAX_PARALLELISM : 0,
  });
  await createResource(server.state, ClusterMaintenance, CLUSTER, {
    controlPlaneWatch: sized("", "1s"),
  });
  const startMs = performance.now();
  await setVersion(server, "kubernetesVersion");
  const isDone = goal(
    KubernetesUpgradeStatus,
    (spec) => spec.lastUpgradeVersion === NEXT.kubernetesVersion,
  );
  await untilAll(server.state, isDone, 1, AbortSignal.timeout(UPGRADE_MS));
  const name = `Kubernetes upgrade of 3 + ${workers} machines at speed ${SPEED}` +
    (isParallel ? `, with maxParallelism ${MAX_PARALLELISM}` : "");
  return [[name, secondsSince(startMs), "s"]];
}

await compare(
  readSizes(sized(3, 1)).map((workers) => (program) => measure(program, workers)),
);
