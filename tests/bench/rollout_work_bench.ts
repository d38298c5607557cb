// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts the reconciles of all controllers for each worker of a patch and of a Talos upgrade, one
 * worker at a time. Only the second to fourth workers are counted, while all others still wait. The
 * sizes are numbers of workers, at least four.
 *
 * @module
 */

import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import { LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createResource, type ServerProcess } from "../support/server_process.ts";
import { describeCounts, readCounts, totalOf } from "./clusters_counts.ts";
import { sized } from "./figures.ts";
import { type Goal, untilAll } from "./fleet_client.ts";
import {
  CLUSTER,
  compare,
  type Figure,
  goal,
  HAS_LABEL,
  labelWorkers,
  NEXT,
  readSizes,
  setVersion,
  startCluster,
} from "./rollout_site.ts";

const TURNS = 3;
const ROLLOUT_MS = 10 * 60_000;

const IS_UPGRADED = goal(
  MachineUpgrade,
  (spec) => spec.standing === UpgradeState.CURRENT && spec.installed?.version === NEXT.talosVersion,
);

const OPERATIONS = [
  ["patch", labelWorkers, HAS_LABEL],
  ["Talos upgrade", (server: ServerProcess) => setVersion(server, "talosVersion"), IS_UPGRADED],
] as const;

async function measure(
  program: string,
  workers: number,
  [name, start, { type, holds }]: typeof OPERATIONS[number],
): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const { server } = await startCluster(cleanup, program, {
    controlPlanes: 1,
    workers,
    speed: 50,
    maxParallelism: 1,
  });
  const { state, apiPort } = server;
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "2s" });
  const signal = AbortSignal.timeout(ROLLOUT_MS);
  const isDone: Goal = {
    type,
    holds: (raw) => LABEL_WORKER_ROLE in raw.metadata.labels && holds(raw),
  };
  await start(server);
  await untilAll(state, isDone, 1, signal);
  const before = await readCounts(apiPort);
  await untilAll(state, isDone, 1 + TURNS, signal);
  const counts = await readCounts(apiPort, before);
  console.error(describeCounts(counts, TURNS));
  return [[
    `${name} in a set of ${workers}: for each worker`,
    totalOf(counts, "wakeups") / TURNS,
    "reconciles",
  ]];
}

await compare(
  readSizes(...sized([4, 100], [4])).flatMap((workers) =>
    OPERATIONS.map((operation) => (program: string) => measure(program, workers, operation))
  ),
);
