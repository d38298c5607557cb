// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures how long a label and a kubelet flag take to reach three control planes and three workers,
 * with the default timers and machines at their real pace. The cluster skips the probes, so the flag
 * has no canary.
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
import { CLUSTER, compare, type Figure, goal, startCluster } from "./rollout_site.ts";

const SET_SIZE = sized(3, 1);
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

async function measure(program: string): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const { state } = await startCluster(cleanup, program, {
    controlPlanes: SET_SIZE,
    workers: SET_SIZE,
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
    await untilAll(state, hasPassed, 2 * SET_SIZE, AbortSignal.timeout(ROLLOUT_MS));
    figures.push([`${name} on ${SET_SIZE} + ${SET_SIZE} machines`, secondsSince(startMs), "s"]);
  }
  return figures;
}

await compare([measure]);
