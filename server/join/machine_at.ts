// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies a caller inside the tunnel. WireGuard authenticates its address. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_ADDRESS } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { MachineRestoreCheck } from "../../resources/backup/restore_check.ts";

/** The ID of the admitted machine with this tunnel address. Quarantined machines are not found. */
export function machineAt(state: StateCore, address: string): string | undefined {
  return listResources(state, Machine, { [LABEL_MACHINE_ADDRESS]: address })[0]?.metadata.id;
}

/** The cluster of the admitted machine with this tunnel address. */
export function clusterAt(state: StateCore, address: string): string | undefined {
  const id = machineAt(state, address);
  return id && clusterOfMachine(state, id);
}

/** After a restore, the cluster that a machine has proved takes precedence over the stored one. */
export function clusterOfMachine(state: StateCore, id: string): string | undefined {
  return peekResource(state, MachineRestoreCheck, id)?.spec.cluster ||
    peekResource(state, ClusterMachine, id)?.metadata.labels[LABEL_CLUSTER];
}
