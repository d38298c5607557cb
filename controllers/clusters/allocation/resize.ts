// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Chooses the machines that leave or return when the size of a set changes. Plans, change sets and
 * the controller share this choice. It is stored at once on the MachineSetNodes, and never repeated.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { domainSizesOf, takeEvenly } from "../../../resources/cluster/failure_domains.ts";
import type { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { sizeOf, surplusOf } from "../../../resources/cluster/set_allocation.ts";
import { ANNOTATION_REPLACES, ANNOTATION_SCALED_DOWN } from "../../../resources/labels.ts";
import { createLeavingRank, inLeavingOrder, nodesOf, type SetMember } from "./members.ts";
import { countedMembers, replacementsOf } from "./replacements.ts";

/** The inputs of the choice, besides the machine set. */
export interface ResizeFacts {
  readonly members: readonly SetMember[];
  readonly misfits: readonly string[];
  /** See `MachineSetAllocationSpec`. */
  readonly unnamedSurplus: number;
  /** The machines whose removal can still be canceled. */
  readonly cancelable: ReadonlySet<string>;
}

/** The chosen machines, and the surplus that remains. */
export interface Resize {
  readonly leaving: readonly SetMember[];
  readonly returning: readonly SetMember[];
  readonly unnamedSurplus: number;
}

/** The machines that have joined in the place of one whose removal was then canceled. */
function listSpares(counted: readonly SetMember[]): Set<SetMember> {
  const ids = new Set<string | undefined>(counted.map(({ id }) => id));
  return new Set(
    counted.filter(({ node }) => ids.has(node.metadata.annotations[ANNOTATION_REPLACES])),
  );
}

/**
 * Chooses up to `count` groups, each of which makes a set smaller by one: a machine, or a machine
 * and its successor. The spare of a canceled removal is first, and nothing leaves in its place.
 * Among machines of the same rank, one of the largest failure domain leaves.
 */
export function chooseLeaving(
  set: Resource<typeof MachineSet>,
  members: readonly SetMember[],
  count: number,
  misfits: readonly string[] = [],
): SetMember[][] {
  const counted = inLeavingOrder(set, countedMembers(members), misfits);
  const spares = listSpares(counted);
  const isSpare = (member: SetMember) => spares.has(member);
  const replaced = new Map(replacementsOf(members).map(({ old, successor }) => [successor, old]));
  const groupOf = (member?: SetMember): SetMember[] =>
    member ? [member, ...groupOf(replaced.get(member))] : [];
  const isUnlocked = (group: SetMember[]) => group.every(({ isLocked }) => !isLocked);
  const most = counted.length - Number(isControlPlane(set.metadata));
  const wanted = Math.min(count, most);
  const others = counted.filter((member) => !isSpare(member));
  const domainOf = ({ domain = "" }: SetMember) => domain;
  const sizes = domainSizesOf(others.map(domainOf));
  const movable = others.filter((member) => isUnlocked(groupOf(member)));
  let chosen = counted.filter(isSpare).slice(0, Math.max(0, wanted));
  for (const ofRank of Map.groupBy(movable, createLeavingRank(set, misfits)).values()) {
    chosen = chosen.concat(takeEvenly("leave", ofRank, wanted - chosen.length, domainOf, sizes));
  }
  return chosen.map(groupOf).filter(isUnlocked);
}

/**
 * Chooses the machines that bring a set to its size, apart from new ones. A cancellation wipes
 * nothing, so its spare stays as a surplus until a user names a machine.
 */
export function planResize(
  set: Resource<typeof MachineSet>,
  { members, misfits, unnamedSurplus, cancelable }: ResizeFacts,
): Resize {
  const surplus = surplusOf(set, nodesOf(members));
  if (surplus > 0) {
    const spares = listSpares(countedMembers(members));
    const groups = chooseLeaving(set, members, surplus - unnamedSurplus, misfits)
      .filter((group) => !group.some((member) => spares.has(member)));
    return { leaving: groups.flat(), returning: [], unnamedSurplus: surplus - groups.length };
  }
  const returning = members.filter(({ id, isConnected, node }) =>
    sizeOf(set) > Number(node.metadata.annotations[ANNOTATION_SCALED_DOWN] ?? Infinity) &&
    cancelable.has(id) && isConnected && !misfits.includes(id)
  );
  return { leaving: [], returning: returning.slice(0, -surplus), unnamedSurplus: 0 };
}
