// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps the size of a machine set in step with the members that a restore keeps or finds. @module */

import { sh } from "../../lib/base/shell.ts";
import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  replaceResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../resources/cluster/machine_set_statuses.ts";
import { allocationOf, sizeOf } from "../../resources/cluster/set_allocation.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";

/** The MachineSetNodes of a set. */
export function listSetNodes(state: StateView, set: string): Metadata[] {
  return listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set }).map(({ metadata }) =>
    metadata
  );
}

/** Whether a set takes a fixed number of machines from a class. */
export function hasFixedSize(set: Resource<typeof MachineSet>): boolean {
  return allocationOf(set) !== undefined && sizeOf(set) !== Infinity;
}

/** The smallest size at which the set removes none of this many machines. */
export function sizeToKeep(
  state: StateView,
  set: Resource<typeof MachineSet>,
  count: number,
): number {
  const tolerated =
    peekResource(state, MachineSetAllocation, set.metadata.id)?.spec.unnamedSurplus ?? 0;
  return count - tolerated > sizeOf(set) ? count : sizeOf(set);
}

/** Writes the size of a set that has a fixed one. */
export async function writeSize(state: StateCore, id: string, size: number): Promise<void> {
  const set = peekResource(state, MachineSet, id);
  if (set === undefined || !hasFixedSize(set) || sizeOf(set) === size) return;
  const field = set.spec.machineAllocation === undefined ? "machineClass" : "machineAllocation";
  const spec = { ...set.spec, [field]: { ...allocationOf(set), machineCount: size } };
  await replaceResource(state, MachineSet, set, { spec });
}

/** The command that removes a machine without taking another in its place. */
export function removalCommandOf(state: StateView, { id, labels }: Metadata): string {
  const set = peekResource(state, MachineSet, labels[LABEL_MACHINE_SET] ?? "");
  return set !== undefined && sizeOf(set) === Infinity
    ? sh`batuta ctl machine wipe ${id}`
    : sh`batuta ctl cluster scale ${labels[LABEL_CLUSTER] ?? ""} --remove ${id}`;
}
