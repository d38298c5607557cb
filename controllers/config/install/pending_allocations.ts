// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds a machine set that is about to take a free machine. @module */

import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { ANNOTATION_REPLACE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";

/** The types that {@linkcode hasPendingAllocation} reads. */
export const ALLOCATION_INPUTS = {
  allocations: lookup(MachineSet, MachineSetAllocation, MachineSetNode),
};

/** Whether the machine is a named successor, or a set has not searched its class since its last change. */
export async function hasPendingAllocation(
  machine: string,
  reader: ReaderOf<typeof ALLOCATION_INPUTS>,
): Promise<boolean> {
  const running = (await reader.list(MachineSetNode)).map(({ metadata }) => metadata)
    .filter(({ phase }) => phase === "running");
  if (running.some(({ annotations }) => annotations[ANNOTATION_REPLACE] === machine)) return true;
  const bySet = Map.groupBy(running, ({ labels }) => labels[LABEL_MACHINE_SET]);
  for (const set of await reader.list(MachineSet)) {
    const { id, phase } = set.metadata;
    if (phase !== "running" || allocationOf(set) === undefined) continue;
    const allocation = (await reader.find(MachineSetAllocation, id))?.spec;
    if (allocation === undefined || allocation.isSettling) return true;
    if (sizeOf(set) === Infinity) continue;
    const nodes = bySet.get(id) ?? [];
    const replaced = nodes.filter(({ annotations }) => annotations[ANNOTATION_REPLACE] === "");
    const wanted = sizeOf(set) + replaced.length;
    if (wanted > Math.max(allocation.wanted, nodes.length)) return true;
  }
  return false;
}
