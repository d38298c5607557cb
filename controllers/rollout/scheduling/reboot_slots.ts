// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The slots of requested reboots. They share the limit and the stop rule of all slots, but are listed
 * apart: a machine can need a fix while it reboots, or a reboot while its change has failed.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type SlotInputs, type SlotReader } from "./slot_inputs.ts";
import {
  allowedOf,
  busyMachines,
  type SlotFacts,
  type SlotMember,
  trimBaselines,
} from "./slot_queue.ts";
import { RebootSlot } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";

/**
 * The machines that hold a slot for a requested reboot from now on. Changes go first, because one may
 * fix the cause of a blocked reboot. A machine that is broken or holds a slot is down already.
 */
export function assignReboots(facts: SlotFacts): string[] {
  const { reboots = [], failedReboots = [], limit, rebootLimit = limit } = facts;
  if (reboots.length === 0) return [];
  const room = allowedOf(facts).length === 0 ? rebootLimit : 0;
  const failed = new Set(failedReboots.map(({ machine }) => machine));
  const allowed = reboots.filter(({ id }) => failed.size === 0 || failed.has(id));
  const busy = new Set(busyMachines(facts));
  const isStopped = ({ id, isUnstarted }: SlotMember) =>
    isUnstarted && failed.size > 0 && !failed.has(id);
  for (const { id } of facts.members.filter(isStopped)) busy.delete(id);
  for (const { id, isBroken } of reboots) if (isBroken) busy.add(id);
  for (const { id } of allowed) if (busy.size < room) busy.add(id);
  return reboots.map(({ id }) => id).filter((id) => busy.has(id)).sort();
}

/** Records each machine that was sent its reboot, until the cluster has no requested reboot left. */
export async function withRebooted(
  facts: SlotFacts,
  { disruptions, cluster }: SlotInputs,
  reader: SlotReader,
): Promise<SlotFacts> {
  let { rebooted = [] } = facts.current;
  for (const { metadata: { id: machine }, spec: { reboot, rebootSlot } } of disruptions) {
    if (reboot === undefined || rebootSlot !== RebootSlot.HELD) continue;
    // A second reboot must not tolerate the failures of the first.
    if (rebooted.some((slot) => slot.machine === machine)) continue;
    const { tolerated, baseline } = reboot;
    const slot = create(MachineSlotSchema, {
      machine,
      purpose: "reboot",
      tolerated,
      baseline,
      wasWell: tolerated.length === 0,
      since: timestampFromMs(facts.nowMs),
    });
    rebooted = trimBaselines([...rebooted, slot]);
  }
  if (rebooted.length === 0) return facts;
  const labels = { [LABEL_CLUSTER]: cluster?.metadata.id ?? "" };
  const goesOn = (await reader.list(MachineDisruption, { labels }))
    .some(({ spec }) => spec.rebootSlot !== RebootSlot.UNSPECIFIED);
  return { ...facts, current: { ...facts.current, rebooted: goesOn ? rebooted : [] } };
}
