// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks machine replacements: the new machine joins first, then the old machine leaves.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { ANNOTATION_REPLACE, ANNOTATION_REPLACES } from "../../../resources/labels.ts";
import { countedNodes, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { nodesOf, type SetMember, skipsQueue } from "./members.ts";

/** A machine that is to be replaced. */
export interface Replacement {
  readonly old: SetMember;
  /** The UUID of the requested successor; empty for any machine of the class. */
  readonly named: string;
  /** Absent until the successor is in the set. */
  readonly successor: SetMember | undefined;
}

/** The requested replacements. */
export function replacementsOf(members: readonly SetMember[]): Replacement[] {
  const staying = members.filter(({ membership }) => membership === "staying");
  const successors = new Map(
    staying.map((each) => [each.node.metadata.annotations[ANNOTATION_REPLACES], each]),
  );
  return staying.flatMap((old) => {
    const named = old.node.metadata.annotations[ANNOTATION_REPLACE];
    return named === undefined ? [] : [{ old, named, successor: successors.get(old.id) }];
  });
}

/** The machines that count toward the set's size. A machine and its successor count as one. */
export function countedMembers(members: readonly SetMember[]): SetMember[] {
  const counted = new Set(countedNodes(nodesOf(members)));
  return members.filter(({ node }) => counted.has(node.metadata));
}

/** Whether neither a lock nor a risk keeps a machine from getting a successor. */
export function mayBeReplaced({ isLocked, riskHold }: SetMember): boolean {
  return !isLocked && riskHold === undefined;
}

/** Whether the old machine is to leave now. */
export function isReplaced(
  set: Resource<typeof MachineSet>,
  { old, named, successor }: Replacement,
  members: readonly SetMember[],
): boolean {
  if (!mayBeReplaced(old)) return false;
  // The successor may never join etcd.
  const hasOtherEtcdMember = members.some((other) => other !== old && other.etcd !== "none");
  if (old.etcd !== "none" && !hasOtherEtcdMember) return false;
  // An unlimited set already has every machine of its class, so no successor will come.
  if (successor === undefined) return skipsQueue(old) && named === "" && sizeOf(set) === Infinity;
  // etcd accepts no new member while a member is down, so a broken control plane leaves first.
  return successor.isReady && !successor.healthGateReason ||
    isControlPlane(set.metadata) && skipsQueue(old) && successor.isConnected;
}

/** Describes what an unfinished replacement waits for. */
export function replacementReason({ old, named, successor }: Replacement): string {
  if (old.isLocked) return `${old.id} cannot be replaced while it is locked`;
  if (successor !== undefined) {
    const detail = successor.isReady && successor.healthGateReason
      ? ` (${successor.healthGateReason})`
      : "";
    return `${old.id} leaves once ${successor.id} is ready in its place${detail}`;
  }
  return `${old.id} waits for ${
    named === "" ? "a free machine" : `${named}, which is in a set,`
  } to take its place`;
}
