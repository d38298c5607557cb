// SPDX-License-Identifier: AGPL-3.0-or-later

/** Small clusters for the test and the benchmark of staged upgrades. @module */

import type { State } from "../../lib/cosi/state/state.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  createResource,
  type ServerProcess,
  startServerProcess,
  TALOS_VERSION,
} from "./server_process.ts";

const KUBERNETES = ["1.34.1", "1.35.0", "1.36.0"];

/** Starts a server with a backup location, and three minor versions of Talos and Kubernetes. */
export function startFleetServer(): Promise<ServerProcess> {
  return startServerProcess({
    versions: {
      [TALOS_VERSION]: KUBERNETES.slice(0, 2),
      "1.13.9": KUBERNETES,
      "1.14.0": KUBERNETES,
    },
    prepare: (directory) =>
      Deno.writeTextFile(
        `${directory}/batuta.yaml`,
        // Without a schedule, every backup is that of an upgrade.
        `etcdBackup: {folder: ${directory}/backups, defaultInterval: 0s}\n`,
        {
          append: true,
        },
      ),
  });
}

/** Creates a cluster with the label `env`. The first machine is its control plane. */
export async function createLabeledCluster(
  state: State,
  name: string,
  env: string,
  machines: readonly string[],
): Promise<void> {
  const versions = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
  await createResource(state, Cluster, name, versions, { env });
  await createResource(state, ClusterMaintenance, name, { controlPlaneWatch: "0s" });
  for (const [index, machine] of machines.entries()) {
    const [set, role] = index === 0
      ? [`${name}-control-planes`, LABEL_CONTROL_PLANE_ROLE]
      : [`${name}-workers`, LABEL_WORKER_ROLE];
    const labels = { [LABEL_CLUSTER]: name, [role]: "" };
    if (index < 2) await createResource(state, MachineSet, set, {}, labels);
    await createResource(state, MachineSetNode, machine, {}, {
      ...labels,
      [LABEL_MACHINE_SET]: set,
    });
  }
}

/** The number of ready clusters. */
export async function countReady(state: State): Promise<number> {
  return (await findResources(state, ClusterStatus)).filter(({ spec }) => spec.ready).length;
}
