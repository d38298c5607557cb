// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a machine set asks of a class of machines. @module */

import type { Resource } from "../../cosi/resource.ts";
import {
  type MachineSetSpec_MachineAllocation,
  MachineSetSpec_MachineAllocation_Type as Allocation,
  type MachineSetSpec_MachineClass,
} from "../../proto/gen/omni/specs_pb.ts";
import type { MachineSet } from "../../resources/cluster/machine_set.ts";

/** Absent for a set whose machines users name. */
export function allocationOf(
  { spec }: Resource<typeof MachineSet>,
): MachineSetSpec_MachineAllocation | MachineSetSpec_MachineClass | undefined {
  return spec.machineAllocation ?? spec.machineClass;
}

/** How many machines a set is to have. */
export function sizeOf(set: Resource<typeof MachineSet>): number {
  const allocation = allocationOf(set);
  if (allocation === undefined) return 0;
  // Both kinds of allocation number their types alike.
  return Number(allocation.allocationType) === Allocation.Unlimited
    ? Infinity
    : allocation.machineCount;
}
