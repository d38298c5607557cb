// SPDX-License-Identifier: AGPL-3.0-or-later

/** One emulated cluster on a server of its own, for the benchmarks of rollouts. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import { findResource, replaceResource } from "../../lib/cosi/typed.ts";
import type { RealKubernetes } from "../../lab/kubernetes/real/programs.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { writeExecutable } from "../support/program.ts";
import {
  createResource,
  type ServerProcess,
  startServerProcess,
  TALOS_VERSION,
} from "../support/server_process.ts";
import { type Goal, logUnexpectedExit, untilAll } from "./fleet_client.ts";
import { BASELINE, createLauncher, type Release } from "./fleet_launcher.ts";
import { LAB_ENVIRONMENT, secondsSince, show, showProgress } from "./fleet_site.ts";
import { type LineProcess, startProgram } from "./line_process.ts";

/** The name of the cluster. */
export const CLUSTER = "bench";
/** The versions to which the cluster can be upgraded. */
export const NEXT = { talosVersion: "1.13.9", kubernetesVersion: "1.35.0" } as const;

const KUBERNETES_VERSION = "1.34.1";
/** The machine set of the workers. */
export const WORKERS = `${CLUSTER}-workers`;
const CREATION_MS = 15 * 60_000;
/** One at a time, each would wait behind the work for the earlier machines. */
const CREATED_AT_ONCE = 50;

/** The cluster to create. */
export interface Layout {
  readonly controlPlanes: number;
  readonly workers: number;
  /** How many times faster than real machines the emulated ones are. */
  readonly speed: number;
  /** 0 leaves the workers with the default strategy of a template. */
  readonly maxParallelism?: number;
  /** Replaces the emulated Kubernetes API. */
  readonly kubernetes?: RealKubernetes;
}

/** A measured value. */
export type Figure = readonly [name: string, value: number, unit: string];

/** Starts a server and its machines, and returns when their cluster is ready. */
export async function startCluster(
  cleanup: AsyncDisposableStack,
  program: string,
  { controlPlanes, workers, speed, maxParallelism = 0, kubernetes }: Layout,
): Promise<{ readonly server: ServerProcess; readonly lab: LineProcess }> {
  const offered = [KUBERNETES_VERSION, NEXT.kubernetesVersion];
  const server = cleanup.use(
    await startServerProcess({
      program,
      versions: { [TALOS_VERSION]: offered, [NEXT.talosVersion]: offered },
      // Without this key, 0.6.0 as the baseline would run without its protections.
      settings: { defaults: "0.6" },
    }),
  );
  logUnexpectedExit(server);
  const { state, kernelArgs } = server;
  const [count, signal] = [controlPlanes + workers, AbortSignal.timeout(CREATION_MS)];
  const lab = cleanup.adopt(
    startProgram("./fleet_machines.ts", LAB_ENVIRONMENT),
    (one) => one.stop("kill"),
  );
  const startMs = performance.now();
  let step = "joining";
  cleanup.use(showProgress({ server, labs: [lab] }, () => step));
  await lab.ask({ kernelArgs, count, pace: paceAt(speed), kubernetes });
  await untilAll(state, { type: NodeUniqueTokenStatus, holds: () => true }, count, signal);
  step = "creating the cluster";
  const ids = (await state.list(Machine)).map(({ metadata }) => metadata.id);
  await createResource(state, Cluster, CLUSTER, {
    talosVersion: TALOS_VERSION,
    kubernetesVersion: KUBERNETES_VERSION,
  });
  const limit = maxParallelism > 0 && { updateStrategyConfig: { rolling: { maxParallelism } } };
  for (
    const [set, role, size, spec] of [
      [`${CLUSTER}-control-planes`, LABEL_CONTROL_PLANE_ROLE, controlPlanes, {}],
      [WORKERS, LABEL_WORKER_ROLE, workers, limit],
    ] as const
  ) {
    const labels = { [LABEL_CLUSTER]: CLUSTER, [role]: "" };
    await createResource(state, MachineSet, set, { updateStrategy: 1, ...spec }, labels);
    const ofSet = { ...labels, [LABEL_MACHINE_SET]: set };
    for (const members = ids.splice(0, size); members.length > 0;) {
      await Promise.all(
        members.splice(0, CREATED_AT_ONCE).map((id) =>
          createResource(state, MachineSetNode, id, {}, ofSet)
        ),
      );
    }
  }
  await untilAll(
    state,
    goal(ClusterMachineStatus, (spec) => spec.ready && spec.configUpToDate),
    count,
    signal,
  );
  await untilAll(
    state,
    goal(ClusterStatus, (spec) => spec.ready && spec.kubernetesAPIReady),
    1,
    signal,
  );
  // The last control plane to join changes the configurations of the others.
  await systemClock.sleep(5_000);
  await untilAll(
    state,
    goal(ClusterMachineConfigStatus, ({ gate, slotRequest }) => !gate && !slotRequest),
    count,
    signal,
  );
  console.error(`The cluster of ${count} machines took ${secondsSince(startMs).toFixed(0)} s`);
  step = "measuring";
  return { server, lab };
}

/** The condition that the specs of a type must meet. */
export function goal<T extends ResourceType>(
  type: T,
  holds: (spec: Resource<T>["spec"]) => boolean,
): Goal {
  return { type, holds: (raw) => holds(raw.decode<T["schema"]>(type.schema)) };
}

/** Gives all workers a label. */
export async function labelWorkers({ state }: ServerProcess): Promise<void> {
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_MACHINE_SET]: WORKERS };
  const data = "machine: {nodeLabels: {example.org/team: bench}}";
  await createResource(state, ConfigPatch, "500-label", { data }, labels);
}

/** A worker has the label, and has passed the health gate. */
export const HAS_LABEL = goal(
  ClusterMachineConfigStatus,
  (spec) => spec.redactedCurrentMachineConfig.includes("example.org/team") && !spec.gate,
);

/** Starts an upgrade. */
export async function setVersion(
  { state }: ServerProcess,
  field: keyof typeof NEXT,
): Promise<void> {
  const stored = await findResource(state, Cluster, CLUSTER);
  if (stored === undefined) throw new Error(`Cluster "${CLUSTER}" does not exist`);
  await replaceResource(state, Cluster, stored, { spec: { ...stored.spec, [field]: NEXT[field] } });
}

/** Runs each measurement with the current executable and then with the baseline, and reports both. */
export async function compare(
  measurements: readonly ((program: string, release: Release) => Promise<Figure[]>)[],
): Promise<void> {
  const directory = await Deno.makeTempDir();
  try {
    await writeExecutable(`${directory}/batuta`);
    const { path: program, select } = createLauncher(`${directory}/batuta`);
    for (const measure of measurements) {
      await select("current");
      const figures = await measure(program, "current");
      for (const [name, value, unit] of BASELINE ? figures : []) {
        console.error(`${name}: ${value.toFixed(0)} ${unit}`);
      }
      await select("baseline");
      // A release that cannot run a size leaves the current figures without a peer.
      const peers = BASELINE && await measure(program, "baseline").catch(console.error) ||
        [];
      for (const [at, [name, value, unit]] of figures.entries()) {
        const [peer, peerValue] = ["baseline", peers[at]?.[1]];
        show(name, value, unit, peerValue === undefined ? undefined : { peer, peerValue });
      }
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** The sizes that the command line gives, or else these. */
export function readSizes(...defaults: number[]): number[] {
  const wrong = Deno.args.find((size) => !/^[1-9]\d*$/.test(size));
  if (wrong !== undefined) {
    throw new Error(`"${wrong}" is not a valid size: give a positive number`);
  }
  return Deno.args.length > 0 ? Deno.args.map(Number) : defaults;
}
