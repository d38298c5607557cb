// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A cluster of emulated machines on a server in a process of its own.
 *
 * @module
 */

import type { State } from "../../lib/cosi/state/state.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import type { World } from "../../lab/world.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import {
  createResource,
  listResources,
  type ServerProcess,
  TALOS_VERSION,
  within,
} from "./server_process.ts";

/** The cluster that tests make. */
export const CLUSTER = "one";
const SET = "one-control-planes";

/** Generous: the tests share their processors with others. */
export const DEADLINE_MS = 240_000;

/** Starts a machine that joins the server; those of one world can be in one cluster. */
export function startTestMachine(
  { kernelArgs }: ServerProcess,
  world?: World,
  options: Partial<MachineOptions> = {},
): EmulatedMachine & AsyncDisposable {
  const machine = startMachine({
    kernelArgs,
    ...(world === undefined ? {} : { world }),
    ...options,
  });
  return Object.assign(machine, { [Symbol.asyncDispose]: () => machine.close() });
}

/** Creates the cluster as a user does. */
export async function createCluster(
  state: State,
  controlPlanes: readonly string[],
  workers: readonly string[] = [],
  features?: { readonly diskEncryption: boolean },
  talosVersion = TALOS_VERSION,
  kubernetesVersion = "1.34.1",
): Promise<void> {
  await createResource(state, Cluster, CLUSTER, {
    talosVersion,
    kubernetesVersion,
    ...features && { features },
  });
  await createSet(state, SET, LABEL_CONTROL_PLANE_ROLE, controlPlanes);
  if (workers.length > 0) await createSet(state, "one-workers", LABEL_WORKER_ROLE, workers);
}

/** Creates a set of the cluster with these machines. */
export async function createSet(
  state: State,
  set: string,
  role: string,
  machineIds: readonly string[],
): Promise<void> {
  const labels = { [LABEL_CLUSTER]: CLUSTER, [role]: "" };
  await createResource(state, MachineSet, set, {}, labels);
  for (const id of machineIds) {
    await createResource(state, MachineSetNode, id, {}, { ...labels, [LABEL_MACHINE_SET]: set });
  }
}

/** Whether the cluster says that it is ready. */
export async function isReady(state: State): Promise<boolean> {
  const statuses = await listResources(state, ClusterStatus);
  return statuses.some(({ spec }) => spec.ready);
}

/** Waits until a machine can be taken into a cluster. Only status events report its stage. */
export async function untilInventoried(
  state: State,
  machineId: string,
  { losesStatusEvents = false } = {},
): Promise<void> {
  await within(DEADLINE_MS, "the machine is inventoried", async () => {
    const statuses = await listResources(state, MachineStatus);
    return statuses.some(({ metadata, spec }) =>
      metadata.id === machineId && (spec.hardware?.blockdevices.length ?? 0) > 0 &&
      (losesStatusEvents || spec.maintenance || spec.cluster !== "")
    );
  });
}
