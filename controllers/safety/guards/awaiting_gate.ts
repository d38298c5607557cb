// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines whose change is not finished, although they may look ready. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { REPAIR_PURPOSE } from "../../../resources/maintenance/cluster_repair_status.ts";

/** The IDs of the machines that are being changed, or have not passed the health gate since. */
export function awaitingGate(
  sets: readonly Resource<typeof MachineSetSlots>[],
  applied: readonly Resource<typeof ClusterMachineConfigStatus>[],
): string[] {
  const holders = sets.flatMap(({ spec }) => spec.slots)
    .filter(({ purpose }) => purpose !== REPAIR_PURPOSE).map(({ machine }) => machine);
  const changed = applied.filter(({ spec }) => spec.gate).map(({ metadata }) => metadata.id);
  return [...new Set([...holders, ...changed])];
}
