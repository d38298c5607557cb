// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Changes the size of a set that has a machine class.
 *
 * The new size and the machines to remove are stored in one write, so that no other machine is
 * removed or provisioned in between.
 *
 * @module
 */

import { draftOf } from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineSetSpec_MachineAllocation_Type as Allocation } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { ANNOTATION_CLUSTER_LOCKED, ANNOTATION_LEAVE_FIRST } from "../../../resources/labels.ts";
import { AUTOSCALER_PREFIX, readAutoscaling } from "../../../resources/provider/autoscaling.ts";
import { type Instance, instancesOf } from "../../../resources/provider/set_instances.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { type ClusterFacts, membersOf, refusalOfSet, type SetResource } from "./scale_facts.ts";

function listInstances({ members, requests }: ClusterFacts, set: SetResource): Instance[] {
  return instancesOf(set, members.map(({ node }) => node), requests);
}

/** Writes a size, which is `Infinity` for the whole class. Creates a set that is not stored yet. */
export function resizing(
  facts: ClusterFacts,
  set: SetResource,
  size: number,
  { leaving, name = allocationOf(set)?.name ?? "" }: {
    /** These leave first, together with the machines that are leaving already. */
    readonly leaving?: readonly string[];
    readonly name?: string;
  } = {},
): Change {
  const { $typeName: _type, ...others } = set.spec;
  const count = size === Infinity
    ? { allocationType: Allocation.Unlimited }
    : { machineCount: size };
  // A client that wrote the deprecated field would see a change of the other one as drift.
  const field = others.machineClass === undefined ? "machineAllocation" : "machineClass";
  const annotations = { ...set.metadata.annotations };
  if (leaving !== undefined) {
    const going = listInstances(facts, set).filter(({ id, isLeaving }) =>
      isLeaving || leaving.includes(id)
    );
    if (going.length === 0) delete annotations[ANNOTATION_LEAVE_FIRST];
    else annotations[ANNOTATION_LEAVE_FIRST] = going.map(({ id }) => id).join(",");
  }
  const spec = { ...others, [field]: { name, ...count } };
  return changeMessageOf({
    verb: facts.sets.includes(set) ? "update" : "create",
    resource: draftOf(MachineSet, set.metadata, { spec, annotations }),
  });
}

/** A step of the autoscaler. A machine that is already being removed does not lower the size again. */
export function autoscaling(
  facts: ClusterFacts,
  set: SetResource,
  delta: number,
  remove: readonly string[],
): Change[] {
  const refusal = (reason: string) => refusalOfSet(set, reason);
  const limits = readAutoscaling(set);
  if (limits === undefined) throw refusal(`it has no annotation ${AUTOSCALER_PREFIX}max`);
  const instances = listInstances(facts, set);
  const outsider = remove.find((id) => instances.every((each) => each.id !== id));
  if (outsider !== undefined) throw refusal(`"${outsider}" is not one of its machines`);
  const locked = membersOf(facts, set).find(({ id, isLocked }) => isLocked && remove.includes(id));
  if (locked !== undefined) throw refusal(`machine "${locked.id}" is locked`);
  const named = instances.filter(({ id, isLeaving }) => !isLeaving && remove.includes(id));
  const size = sizeOf(set) + delta - named.length;
  if (size === sizeOf(set)) return [];
  if (ANNOTATION_CLUSTER_LOCKED in facts.cluster.metadata.annotations) {
    throw refusal("its cluster is locked");
  }
  const going = instances.filter((each) => each.isLeaving || named.includes(each));
  const staying = instances.filter((each) => each.isMachine && !going.includes(each)).length;
  const { minSize, maxSize } = limits;
  if (size > sizeOf(set)) {
    if (size > maxSize) throw refusal(`size ${size} is above its maximum of ${maxSize}`);
  } else if (size < minSize) throw refusal(`size ${size} is below its minimum of ${minSize}`);
  else if (size < staying) {
    throw refusal(
      `size ${size} would remove some of the ${staying} machines that were not named for removal`,
    );
  }
  // A set removes a machine only when it has more than its target size.
  if (size > staying && named.some(({ isMachine }) => isMachine)) {
    throw refusal(
      "the set still waits for machines to be provisioned; decrease its target size before you remove nodes",
    );
  }
  return [resizing(facts, set, size, { leaving: going.map(({ id }) => id) })];
}
