// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the machine class and the desired size from the spec of a machine set. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import {
  type MachineSetSpec_MachineAllocation,
  MachineSetSpec_MachineAllocation_Type as Allocation,
  type MachineSetSpec_MachineClass,
} from "../../proto/gen/omni/specs_pb.ts";
import type { MachineSet } from "./machine_set.ts";

/** The set's machine class and size. Absent for a set whose machines are listed explicitly. */
export function allocationOf(
  { spec }: Resource<typeof MachineSet>,
): MachineSetSpec_MachineAllocation | MachineSetSpec_MachineClass | undefined {
  return spec.machineAllocation ?? spec.machineClass;
}

/** The desired number of machines from the class. */
export function sizeOf(set: Resource<typeof MachineSet>): number {
  const allocation = allocationOf(set);
  if (allocation === undefined) return 0;
  // Both allocation messages use the same enum values.
  return Number(allocation.allocationType) === Allocation.Unlimited
    ? Infinity
    : allocation.machineCount;
}
