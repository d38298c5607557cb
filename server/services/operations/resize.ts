// SPDX-License-Identifier: AGPL-3.0-or-later

/** Changes the size of a set that has a machine class, and removes named machines from it. @module */

import { draftOf } from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineSetSpec_MachineAllocation_Type as Allocation } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { AUTOSCALER_PREFIX, readAutoscaling } from "../../../resources/provider/autoscaling.ts";
import { type Instance, instancesOf } from "../../../resources/provider/set_instances.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { type ClusterFacts, membersOf, refusalOfSet, type SetResource } from "./scale_facts.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import type { SetMember } from "../../../controllers/clusters/allocation/members.ts";
import { replacementsOf } from "../../../controllers/clusters/allocation/replacements.ts";
import { sh } from "../../../lib/base/shell.ts";

function listInstances({ members, requests }: ClusterFacts, set: SetResource): Instance[] {
  return instancesOf(set, members.map(({ node }) => node), requests);
}

/** A set with another size, which is `Infinity` for the whole class. */
export function withSize(
  set: SetResource,
  size: number,
  name = allocationOf(set)?.name ?? "",
): ResourceDraft {
  const { $typeName: _type, ...others } = set.spec;
  const count = size === Infinity
    ? { allocationType: Allocation.Unlimited }
    : { machineCount: size };
  // A client that wrote the deprecated field would see a change of the other one as drift.
  const field = others.machineClass === undefined ? "machineAllocation" : "machineClass";
  return draftOf(MachineSet, set.metadata, { spec: { ...others, [field]: { name, ...count } } });
}

/** Writes a size, unless the set has it. Creates a set that is not stored yet. */
export function resizing(
  { sets }: ClusterFacts,
  set: SetResource,
  size: number,
  name = allocationOf(set)?.name,
): Change[] {
  if (sizeOf(set) === size && allocationOf(set)?.name === name) return [];
  const verb = sets.includes(set) ? "update" : "create";
  return [changeMessageOf({ verb, resource: withSize(set, size, name) })];
}

/** Deletes the nodes of machines. */
export function deleting(members: readonly SetMember[]): Change[] {
  return members.map(({ node }) =>
    changeMessageOf({ verb: "delete", resource: draftOf(MachineSetNode, node.metadata, node) })
  );
}

/** Refuses machines that cannot leave alone: with a class, a replacement's two machines count as one. */
export function checkRemovable(
  facts: ClusterFacts,
  set: SetResource,
  leaving: readonly SetMember[],
): void {
  const locked = leaving.find(({ isLocked }) => isLocked);
  if (locked) throw refusalOfSet(set, `machine "${locked.id}" is locked; unlock it first`);
  const pair = allocationOf(set) &&
    replacementsOf(membersOf(facts, set)).find(({ old, successor }) =>
      successor && (leaving.includes(old) || leaving.includes(successor))
    );
  if (pair === undefined) return;
  throw refusalOfSet(
    set,
    `machine "${pair.successor?.id}" is replacing "${pair.old.id}"; wait for that, or run ` +
      `"${sh`batuta ctl machine replace ${pair.old.id} --cancel`}"`,
  );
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
  const leaving = membersOf(facts, set).filter(({ id, membership }) =>
    membership === "staying" && remove.includes(id)
  );
  checkRemovable(facts, set, leaving);
  const named = instances.filter(({ id, isLeaving }) => !isLeaving && remove.includes(id));
  const size = sizeOf(set) + delta - named.length;
  if (size === sizeOf(set)) return deleting(leaving);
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
  return [...resizing(facts, set, size), ...deleting(leaving)];
}
