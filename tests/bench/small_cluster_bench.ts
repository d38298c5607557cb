// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures how long a label and a kubelet flag take to reach three control planes and three workers,
 * with the default timers and machines at their real pace. The cluster skips the probes, so the flag
 * has no canary. The size is the number of workers. With a baseline, give one: the run then exceeds
 * the default time limit.
 *
 * @module
 */

import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { createResource } from "../support/server_process.ts";
import { sized } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import { secondsSince } from "./fleet_site.ts";
import { CLUSTER, compare, type Figure, goal, readSizes, startCluster } from "./rollout_site.ts";

const CONTROL_PLANES = sized(3, 1);
const ROLLOUT_MS = 5 * 60_000;

/** Each patch with a word that shows it in a configuration. */
const PATCHES = [
  { name: "a label", word: "bench-team", data: "machine: {nodeLabels: {bench-team: a}}" },
  {
    name: "a kubelet patch without probes",
    word: "event-qps",
    data: 'machine: {kubelet: {extraArgs: {event-qps: "60"}}}',
  },
];

async function measure(program: string, workers: number): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const { server: { state } } = await startCluster(cleanup, program, {
    controlPlanes: CONTROL_PLANES,
    workers,
    speed: sized(1, 50),
  });
  await createResource(state, ClusterMaintenance, CLUSTER, { skippedProbes: ["container"] });
  const figures: Figure[] = [];
  for (const { name, word, data } of PATCHES) {
    const startMs = performance.now();
    await createResource(state, ConfigPatch, `500-${word}`, { data }, { [LABEL_CLUSTER]: CLUSTER });
    const hasPassed = goal(
      ClusterMachineConfigStatus,
      (spec) => spec.redactedCurrentMachineConfig.includes(word) && !spec.gate,
    );
    await untilAll(state, hasPassed, CONTROL_PLANES + workers, AbortSignal.timeout(ROLLOUT_MS));
    figures.push([
      `${name} on ${CONTROL_PLANES} + ${workers} machines`,
      secondsSince(startMs),
      "s",
    ]);
  }
  return figures;
}

await compare(readSizes(sized(3, 1)).map((workers) => (program) => measure(program, workers)));
