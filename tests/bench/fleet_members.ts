// SPDX-License-Identifier: AGPL-3.0-or-later

/** Measures a fleet of cluster members: its creation, a restart of the server, and its idle cost. @module */

import { dirname, join } from "node:path";
import { systemClock } from "../../base/clock.ts";
import { findResource, findResources } from "../../cosi/typed.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_status.ts";
import { KubernetesStatus } from "../../resources/kubernetes/kubernetes_status.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/node_unique_token_status.ts";
import { CACHED_TYPES } from "../../resources/talos_cache/cached_types.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { cpuMs, residentKib, sized } from "./figures.ts";
import {
  createCluster,
  type Goal,
  logUnexpectedExit,
  untilAll,
  untilNamed,
} from "./fleet_client.ts";
import {
  askLabs,
  cpuOf,
  HAS_SESSION,
  inTime,
  labOf,
  measureIdle,
  secondsSince,
  settle,
  show,
  showProgress,
  type Site,
} from "./fleet_site.ts";
import { measureSampling } from "./fleet_usage.ts";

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

/** The machines of smaller fleets are sampled too rarely to measure the cost of a sample. */
const SAMPLED_MACHINES = sized(1_000, 0);

/** The UUIDs of each cluster's machines, control planes first, by the cluster's name. */
type Clusters = ReadonlyMap<string, readonly string[]>;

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
async function step(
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

/** Creates clusters of mixed sizes. */
export async function createMembers(
  site: Site,
  machines: number,
  count: number,
): Promise<Clusters> {
  const clusters = new Map<string, readonly string[]>();
  const [sizes, startMs] = [sizesOf(machines, count).entries(), performance.now()];
  let ready = 0;
  using _ = showProgress(site, () => `${ready} members in ${clusters.size} clusters are ready`);
  await Promise.all(Array.from({ length: CLUSTERS_AT_ONCE }, async () => {
    for (const [number, size] of sizes) {
      if (performance.now() - startMs > CREATE_MS) return;
      clusters.set(`c${number}`, await addCluster(site, `c${number}`, size));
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

async function untilTrue(
  site: Site,
  clusters: Clusters,
  crashed: ReadonlySet<string>,
): Promise<void> {
  for (const [what, goal, count] of goalsOf(clusters, crashed)) {
    const startMs = performance.now();
    using _ = showProgress(site, () => `waiting for ${what}`);
    await step(site, what, (signal) => untilAll(site.server.state, goal, count, signal));
    console.error(`  ${what}: ${secondsSince(startMs).toFixed(1)} s more`);
  }
}

/**
 * Kills and starts the server. Statuses are stored, so only changes made meanwhile prove that they
 * are current: one worker of each cluster loses its kubelet, and every 50th machine is renamed.
 */
async function measureRestart(site: Site, name: string, clusters: Clusters): Promise<void> {
  const { server, labs } = site;
  await server.end("SIGKILL");
  const crash = [...clusters.values()].flatMap((ids) => ids.slice(3).slice(-1));
  const rename = `renamed-${Date.now()}`;
  const renamed = (await askLabs(site, { rename })).flat() as string[];
  await askLabs(site, { crash });
  const [labMs, startMs] = [await cpuOf(labs), performance.now()];
  await server.start();
  logUnexpectedExit(server);
  show(`${name}: API ready after SIGKILL`, secondsSince(startMs), "s");
  await untilTrue(site, clusters, new Set(crash));
  await step(site, "host names", (signal) => untilNamed(server.state, renamed, rename, signal));
  show(`${name}: true statuses after SIGKILL`, secondsSince(startMs), "s");
  show(`${name}: CPU until then`, await cpuMs(server.pid) / 1000, "s", {
    peer: "emulated machines",
    peerValue: (await cpuOf(labs) - labMs) / 1000,
  });
  using _ = showProgress(site, () => "waiting for deferred resources");
  await askLabs(site, { watched: CACHED_TYPES.length });
  show(`${name}: deferred resources read`, secondsSince(startMs), "s");
  await askLabs(site, { reboot: crash });
  await untilTrue(site, clusters, new Set());
  show(`${name}: peak RSS after SIGKILL`, await residentKib(server.pid, "VmHWM") / 1024, "MiB");
}

/** The size of an SQLite database with its write-ahead log, in MiB. */
async function sizeOnDisk({ server }: Site, file: string): Promise<number> {
  const directory = dirname(server.configPath);
  let bytes = 0;
  for await (const { name } of Deno.readDir(directory)) {
    if (name.startsWith(file)) bytes += (await Deno.stat(join(directory, name))).size;
  }
  return bytes / 2 ** 20;
}

/** Runs the timed measurements. Returns the idle measurement, which does not depend on timing. */
export async function measureMembers(
  site: Site,
  machines: number,
  count: number,
): Promise<() => Promise<void>> {
  const { server: { pid }, labs } = site;
  const [serverMs, startMs] = [await cpuMs(pid), performance.now()];
  const clusters = await createMembers(site, machines, count);
  const name = `${site.machines} members of ${clusters.size} clusters`;
  show(`${name}: joined and ready`, secondsSince(startMs), "s");
  show(`${name}: CPU of that per member`, (await cpuMs(pid) - serverMs) / site.machines, "ms", {
    peer: "emulated machine",
    peerValue: await cpuOf(labs) / site.machines,
  });
  show(`${name}: peak RSS`, await residentKib(pid, "VmHWM") / 1024, "MiB");
  show(`${name}: state on disk`, await sizeOnDisk(site, "state.sqlite"), "MiB");
  show(`${name}: logs and events on disk`, await sizeOnDisk(site, "machines.sqlite"), "MiB");
  await measureRestart(site, name, clusters);
  return async () => {
    await settle(site);
    const idle = () => measureIdle(site, name);
    if (site.machines < SAMPLED_MACHINES) await idle();
    else await measureSampling(site, name, [...clusters.keys()], idle);
  };
}
