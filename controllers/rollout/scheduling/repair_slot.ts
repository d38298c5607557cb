// SPDX-License-Identifier: AGPL-3.0-or-later

/** Ends the slot of a repair early, so that a fix or a revert does not wait for it. @module */

import type { Reader } from "../../../lib/cosi/reader.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  type ClusterRepairStatus,
  REPAIR_PURPOSE,
} from "../../../resources/maintenance/cluster_repair_status.ts";
import type { SlotFacts } from "./slot_queue.ts";

/**
 * Returns the slot of a repair whose machine has gone down for its reboot, if that machine or an
 * unhealthy one waits for a change. The repair makes no further call that needs the slot.
 */
export async function withYieldedRepair(
  facts: SlotFacts,
  repairs: Resource<typeof ClusterRepairStatus> | undefined,
  reader: Reader<typeof Link>,
): Promise<SlotFacts> {
  const { members, current: { slots } } = facts;
  const slot = slots.find(({ purpose }) => purpose === REPAIR_PURPOSE);
  const open = repairs?.spec.cases.find(({ machine }) => machine === slot?.machine);
  const holder = members.find(({ id }) => id === slot?.machine);
  if (slot === undefined || holder === undefined || open?.step !== "rebooted") return facts;
  if (
    holder.slotRequest === undefined &&
    members.every(({ slotRequest }) => slotRequest !== SlotRequest.UNHEALTHY)
  ) return facts;
  const boot = (await reader.find(Link, holder.id))?.spec.nodePublicKey;
  if (holder.isConnected && boot === open.boot) return facts;
  const returned = { ...holder, returned: slot.number };
  return { ...facts, members: members.map((member) => member === holder ? returned : member) };
}
