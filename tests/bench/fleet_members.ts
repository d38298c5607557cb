// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates a fleet of cluster members, and waits for their statuses. @module */

import { systemClock } from "../../lib/base/clock.ts";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { createCluster, type Goal, untilAll } from "./fleet_client.ts";
import { HAS_SESSION, inTime, labOf, showProgress, type Site } from "./fleet_site.ts";

/** The relative sizes of ten clusters in a row. With 50 machines on average, they have 10 to 120. */
const SIZE_MIX = [1, 8, 2, 12, 4, 1, 10, 2, 6, 4];

/** The clusters that are being created at a time. All machines share a thread, and would time out. */
const CLUSTERS_AT_ONCE = 6;

/** An emulated member needs more heap than a free machine. A cluster stays in one process. */
const MEMBERS_OF_A_PROCESS = 2_500;

/** No cluster is begun after this time, in ms. The fleet is then measured at the size that it has. */
const CREATE_MS = Number(Deno.env.get("BATUTA_BENCH_CREATE_SECONDS") ?? Infinity) * 1000;

/** A cluster's creation, and each step of a restart, fails after this time, in ms. */
const STEP_MS = 600_000;

const POLL_MS = 500;

/** The UUIDs of each cluster's machines, control planes first, by the cluster's name. */
export type Clusters = ReadonlyMap<string, readonly string[]>;

/** Divides machines among clusters. Each gets at least one. */
function sizesOf(machines: number, clusters: number): number[] {
  const weights = Array.from({ length: clusters }, (_, at) => SIZE_MIX[at % SIZE_MIX.length] ?? 1);
  let weightLeft = weights.reduce((sum, weight) => sum + weight);
  let machinesLeft = machines;
  return weights.map((weight, at) => {
    const share = Math.max(1, Math.round(machinesLeft * weight / weightLeft));
    const size = Math.min(share, machinesLeft - (clusters - at - 1));
    [weightLeft, machinesLeft] = [weightLeft - weight, machinesLeft - size];
    return size;
  });
}

/** Runs a step with a time limit. If it fails, the error tells what the controllers wait for. */
export async function step(
  site: Site,
  what: string,
  run: (signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  try {
    await run(AbortSignal.any([site.signal, AbortSignal.timeout(STEP_MS)]));
  } catch (cause) {
    const waits = (await findResources(site.server.state, ControllerWait).catch(() => []))
      .filter(({ spec }) => spec.state !== "declined").slice(0, 20)
      .map(({ metadata, spec }) => `\n${metadata.id}: ${spec.reason}`);
    throw new Error(`Failed while waiting for ${what}${waits.join("")}`, { cause });
  }
}

async function poll(signal: AbortSignal, holds: () => Promise<unknown>): Promise<void> {
  while (!await holds()) {
    await systemClock.sleep(POLL_MS, signal);
    signal.throwIfAborted();
  }
}

/** Boots machines, and returns their UUIDs when they form a ready cluster. */
async function addCluster(site: Site, name: string, count: number): Promise<string[]> {
  const { state, kernelArgs } = site.server;
  const ids = Array.from({ length: count }, (_, at) => hardwareOf(name, at + 1).uuid);
  const lab = labOf(site, site.machines, MEMBERS_OF_A_PROCESS);
  site.machines += count;
  await inTime(site, lab.ask({ kernelArgs, count, seed: name }));
  await step(site, `cluster ${name}`, async (signal) => {
    for (const id of ids) await poll(signal, () => findResource(state, NodeUniqueTokenStatus, id));
    await createCluster(state, name, ids);
    await poll(signal, async () => {
      const { ready, machines } = (await findResource(state, ClusterStatus, name))?.spec ?? {};
      return ready && machines?.healthy === count;
    });
    await poll(signal, async () => {
      const { nodes } = (await findResource(state, KubernetesStatus, name))?.spec ?? {};
      return nodes?.filter(({ ready }) => ready).length === count;
    });
  });
  return ids;
}

/** Creates clusters of mixed sizes. Returns them with those that exist already. */
export async function createMembers(
  site: Site,
  machines: number,
  count: number,
  existing: Clusters = new Map(),
): Promise<Clusters> {
  const clusters = new Map(existing);
  const [sizes, startMs] = [sizesOf(machines, count).entries(), performance.now()];
  let ready = site.machines;
  using _ = showProgress(site, () => `${ready} members in ${clusters.size} clusters are ready`);
  await Promise.all(Array.from({ length: CLUSTERS_AT_ONCE }, async () => {
    for (const [number, size] of sizes) {
      if (performance.now() - startMs > CREATE_MS) return;
      const name = `c${existing.size + number}`;
      clusters.set(name, await addCluster(site, name, size));
      ready += size;
    }
  }));
  return clusters;
}

/** The statuses that show these kubelets as crashed and all other machines as ready. */
function goalsOf(clusters: Clusters, crashed: ReadonlySet<string>): [string, Goal, number][] {
  const healthy = new Map(
    [...clusters].map(([name, ids]) => [name, ids.filter((id) => !crashed.has(id)).length]),
  );
  const members = new Set([...clusters.values()].flat());
  const machines = members.size;
  return [
    ["sessions", {
      type: HAS_SESSION.type,
      holds: (raw) => members.has(raw.metadata.id) && HAS_SESSION.holds(raw),
    }, machines],
    ["statuses of members", {
      type: ClusterMachineStatus,
      holds: (raw) =>
        !raw.decode(ClusterMachineStatus.schema).silentSince &&
        raw.decode(ClusterMachineStatus.schema).ready !== crashed.has(raw.metadata.id),
    }, machines],
    ["statuses of clusters", {
      type: ClusterStatus,
      holds: (raw) => {
        const { kubernetesAPIReady, controlplaneReady, machines } = raw.decode(
          ClusterStatus.schema,
        );
        return kubernetesAPIReady && controlplaneReady &&
          machines?.healthy === healthy.get(raw.metadata.id);
      },
    }, clusters.size],
    ["Kubernetes nodes", {
      type: KubernetesStatus,
      holds: (raw) =>
        raw.decode(KubernetesStatus.schema).nodes.filter(({ ready }) => ready).length ===
          healthy.get(raw.metadata.id),
    }, clusters.size],
  ];
}

/** Waits until the statuses show these kubelets as crashed and all other members as ready. */
export async function untilTrue(
  site: Site,
  clusters: Clusters,
  crashed: ReadonlySet<string>,
): Promise<void> {
  for (const [what, goal, count] of goalsOf(clusters, crashed)) {
    using _ = showProgress(site, () => `waiting for ${what}`);
    await step(site, what, (signal) => untilAll(site.server.state, goal, count, signal));
  }
}
