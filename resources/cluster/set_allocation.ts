// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machine class and the desired size of a machine set, and the nodes that fill it. @module */

import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import {
  type MachineSetSpec_MachineAllocation,
  MachineSetSpec_MachineAllocation_Type as Allocation,
  type MachineSetSpec_MachineClass,
} from "../../proto/gen/omni/specs_pb.ts";
import type { MachineSet } from "./machine_set.ts";
import { ANNOTATION_LEAVE_FIRST, ANNOTATION_REPLACE, ANNOTATION_REPLACES } from "../labels.ts";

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

/** The nodes that count toward their set's size. A successor counts instead of the replaced node. */
export function countedNodes(nodes: readonly Metadata[]): Metadata[] {
  const staying = nodes.filter(({ phase }) => phase === "running");
  const succeeded = new Set(staying.map(({ annotations }) => annotations[ANNOTATION_REPLACES]));
  return staying.filter(({ id, annotations }) =>
    !(ANNOTATION_REPLACE in annotations && succeeded.has(id))
  );
}

/** How many machines a set has above its size; negative if it lacks some, and 0 without a class. */
export function surplusOf(set: Resource<typeof MachineSet>, nodes: readonly Metadata[]): number {
  return allocationOf(set) === undefined ? 0 : countedNodes(nodes).length - sizeOf(set);
}

/** The machines that a user prefers to lose when the set shrinks. */
export function leaveFirstOf({ metadata }: Resource<typeof MachineSet>): Set<string> {
  return new Set(metadata.annotations[ANNOTATION_LEAVE_FIRST]?.toLowerCase().split(/[\s,;]+/));
}
