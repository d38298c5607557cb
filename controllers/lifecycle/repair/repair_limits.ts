// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The safety limits of auto-repair: no repair during a wider outage, and one repair at a time.
 *
 * @module
 */

import { isQuorum } from "../../safety/etcd/quorum.ts";
import { needsSlot } from "../../../resources/maintenance/cluster_repair_status.ts";
import type { RepairFacts, RepairMember } from "./repair_facts.ts";

function countReady(members: readonly RepairMember[]): number {
  return members.filter(({ notReadyReason }) => notReadyReason === undefined).length;
}

/**
 * Detects an outage that is not the fault of single machines. Repair timeouts do not run during it.
 */
export function findOutage({ members, hasEtcdAlarm }: RepairFacts): string | undefined {
  if (hasEtcdAlarm) return "etcd has an alarm and refuses writes, which no repair cures";
  const staying = members.filter(({ node }) => node !== undefined);
  const planes = staying.filter(({ isControlPlane }) => isControlPlane);
  // An unready control plane is repaired only if the ready ones are a quorum.
  if (!isQuorum(countReady(planes), planes.length)) {
    return `only ${countReady(planes)} of ${planes.length} control planes are ready: ` +
      "a repair could cost etcd its quorum";
  }
  const judged = staying.filter(({ notReadyReason, skipReason }) =>
    notReadyReason === undefined || !skipReason
  );
  if (countReady(judged) * 2 >= judged.length) return undefined;
  return "most machines are not ready: the cause is probably not in the machines";
}

/** The other repair, removal or replacement that this machine must wait for. */
export function findBlockingOperation(
  { id }: RepairMember,
  { members, current }: RepairFacts,
): string | undefined {
  const rebooted = current.cases.find((each) => each.machine !== id && needsSlot(each));
  if (rebooted !== undefined) return `${rebooted.machine} is repaired first`;
  const isStalled = members.some(({ isRemovalStalled }) => isRemovalStalled);
  for (const other of members) {
    if (other.id === id) continue;
    // A disconnected machine can wait days for its reset, so it does not block repairs.
    if (other.node === undefined && other.isConnected && !isStalled) {
      return `${other.id} leaves first`;
    }
    if (other.node !== undefined && other.replacement !== "none") {
      return `${other.id} is replaced first`;
    }
  }
  return undefined;
}
