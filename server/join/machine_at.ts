// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies a caller inside the tunnel. WireGuard authenticates its address. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_ADDRESS } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";

/** The ID of the admitted machine with this tunnel address. Quarantined machines are not found. */
export function machineAt(state: StateCore, address: string): string | undefined {
  return listResources(state, Machine, { [LABEL_MACHINE_ADDRESS]: address })[0]?.metadata.id;
}

/** The cluster of the admitted machine with this tunnel address. */
export function clusterAt(state: StateCore, address: string): string | undefined {
  const id = machineAt(state, address);
  return id && peekResource(state, ClusterMachine, id)?.metadata.labels[LABEL_CLUSTER];
}
