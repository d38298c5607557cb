// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reports the progress of deleting a cluster or a machine set, and the machines that block it.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { many, unread } from "../../lib/cosi/inputs.ts";
import type { PlanMany } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterDestroyStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetDestroyStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { listed } from "../shared/listed.ts";

/** Creates the controller for clusters. */
export function clusterDestroyStatusController(): Controller {
  return destroyStatusController(
    "cluster.ClusterDestroyStatusController",
    Cluster,
    ClusterDestroyStatus,
    LABEL_CLUSTER,
  );
}

/** Creates the controller for machine sets. */
export function machineSetDestroyStatusController(): Controller {
  return destroyStatusController(
    "cluster.MachineSetDestroyStatusController",
    MachineSet,
    MachineSetDestroyStatus,
    LABEL_MACHINE_SET,
  );
}

function destroyStatusController(
  name: string,
  primary: typeof Cluster | typeof MachineSet,
  outputs: typeof ClusterDestroyStatus | typeof MachineSetDestroyStatus,
  label: string,
): Controller {
  return defineController({
    name,
    primary,
    outputs,
    primaryLabel: label,
    inputs: { statuses: unread(many(ClusterMachineStatus, label)) },
    plansTeardown: true,
    keepsPrimary: false,
    gather: async ({ metadata: { id, phase } }, reader) => ({
      machines: phase === "running"
        ? undefined
        : await reader.list(ClusterMachineStatus, { labels: { [label]: id } }),
    }),
    plan: ({ metadata: { id, labels } }, { machines }): PlanMany<typeof outputs> => {
      if (machines === undefined) return { kind: "write", outputs: new Map() };
      const cluster = primary === Cluster ? id : labels[LABEL_CLUSTER] ?? "";
      const status = {
        spec: { phase: progressOf(cluster, machines) },
        labels: { [LABEL_CLUSTER]: cluster },
      };
      return { kind: "write", outputs: new Map([[id, status]]) };
    },
  });
}

function progressOf(
  cluster: string,
  machines: readonly Resource<typeof ClusterMachineStatus>[],
): string {
  if (machines.length === 0) return "Destroying: no machine is left";
  const count = `Destroying: ${
    machines.length === 1 ? "1 machine" : `${machines.length} machines`
  }`;
  const away = machines.filter(({ metadata }) => !(LABEL_CONNECTED in metadata.labels));
  return away.length === 0
    ? `${count}: ${listed(machines)}`
    : `${count}; not connected: ${
      listed(away)
    }; "${sh`batuta ctl cluster release ${cluster}`}" ends the wait`;
}
