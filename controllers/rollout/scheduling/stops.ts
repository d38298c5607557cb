// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the changed machines that stop the rollout in their own set, because they are unhealthy. @module */

import { describeLastChange } from "../../config/last_change.ts";
import { CONFIG_PURPOSE, purposeOf } from "../../safety/guards/slot_state.ts";
import { type FailedSlot, findRegressions } from "../observer/recheck.ts";
import { byId, type Checking, findById, listLocked, type SlotInputs } from "./slot_inputs.ts";
import {
  candidatesOf,
  describeRegression,
  findStop,
  findStopOfBroken,
  listUnstarted,
  type Regression,
  type SlotFacts,
} from "./slot_queue.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { type MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { isExemptFromChecks } from "../../../resources/cluster/member_state.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import { isPending } from "../../../resources/machine/machine_upgrade.ts";
import { REPAIR_PURPOSE } from "../../../resources/maintenance/cluster_repair_status.ts";

/** Adds the unhealthy machines that this set has changed, or is changing. */
export async function withRegressions(
  facts: SlotFacts,
  inputs: SlotInputs,
  checking: Checking,
): Promise<SlotFacts> {
  const { current: { slots, changed = [] }, nowMs } = facts;
  const holders = new Set(slots.map(({ machine }) => machine));
  const summaries = byId(inputs.summaries);
  const isObsolete = createObsoleteUpgradeRule(facts, inputs);
  const failed = await findRegressions({
    changed: listAccountable(changed, inputs).filter((slot) =>
      !holders.has(slot.machine) && !isObsolete(slot)
    ),
    holders: slots.filter(({ machine, purpose }) =>
      purpose !== REPAIR_PURPOSE && !isExemptFromChecks(summaries.get(machine))
    ),
    isDecisive: candidatesOf(facts).length > 0,
    nowMs,
  }, checking);
  return { ...facts, regressions: failed.map((each) => regressionOf(each, inputs)) };
}

/** Keeps the slot holders of a stopped rollout from getting a budget slot. */
export function withStoppedSlots(facts: SlotFacts): SlotFacts {
  const [ownStop, stopOfBroken] = [findStop(facts), findStopOfBroken(facts)];
  const regressed = new Set(facts.regressions?.map(({ machine }) => machine));
  const stoppedSlots: Record<string, string> = {};
  for (const { id, isBroken } of listUnstarted(facts)) {
    const stop = (isBroken ? stopOfBroken : ownStop) ?? facts.stoppedBy?.get(id);
    if (stop !== undefined && !regressed.has(id)) stoppedSlots[id] = describeRegression(stop);
  }
  return { ...facts, current: { ...facts.current, stoppedSlots } };
}

/** A machine that a user has locked, removed or taken out of service stops no rollout. */
export function listAccountable(slots: readonly MachineSlot[], inputs: SlotInputs): MachineSlot[] {
  const [machines, nodes, summaries] = [
    byId(inputs.machines),
    byId(inputs.nodes),
    byId(inputs.summaries),
  ];
  const locked = listLocked(inputs);
  return slots.filter(({ machine }) => {
    const member = machines.get(machine);
    const isStaying = member !== undefined &&
      !isBeingRemoved(member.metadata, nodes.get(machine)?.metadata);
    return isStaying && !locked.has(machine) && !isExemptFromChecks(summaries.get(machine));
  });
}

/** Decides whether a machine's Talos upgrade no longer concerns the changes that wait in its set. */
function createObsoleteUpgradeRule(
  { members }: SlotFacts,
  inputs: SlotInputs,
): (slot: MachineSlot) => boolean {
  const upgrades = byId(inputs.upgrades);
  const isAnyDue = inputs.upgrades.some(({ spec }) => spec.standing === UpgradeState.DUE);
  const requests = new Set(
    members.filter(({ purpose }) => purpose === "upgrade").map(({ slotRequest }) => slotRequest),
  );
  return ({ machine, purpose }) => {
    if (purpose !== "upgrade") return false;
    const upgrade = upgrades.get(machine)?.spec;
    // A set that has finished its upgrade keeps the entry only for the other sets.
    if (!isAnyDue) return upgrade === undefined || !isPending(upgrade);
    if (upgrade?.standing !== UpgradeState.DUE) return false;
    // A rollback or another version must not be stopped by the machines that it may fix. An
    // unready machine is first in the upgrade order, so it still stops the ready machines.
    if (requests.has(SlotRequest.UNHEALTHY)) return true;
    return requests.has(SlotRequest.HEALTHY) && !upgrade.ill;
  };
}

/** Names the change after which a machine fails. */
export function regressionOf(
  { slot, findings, isRecent }: FailedSlot,
  inputs: SlotInputs,
): Regression {
  return { machine: slot.machine, change: describeChange(slot, inputs), findings, isRecent };
}

function describeChange(
  slot: MachineSlot,
  { upgrades, statuses }: SlotInputs,
): string {
  const { machine } = slot;
  switch (purposeOf(slot)) {
    case "upgrade":
      return `the Talos upgrade to ${findById(upgrades, machine)?.spec.target?.version}`;
    case "reboot":
    case "repair":
      return "its reboot";
    case CONFIG_PURPOSE:
      return describeLastChange(findById(statuses, machine));
  }
}
