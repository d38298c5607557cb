// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides when a requested reboot asks for its rollout slot, and when it returns it. @module */

import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { asGuarded, findRefusal } from "./guards.ts";
import type { PendingOperation } from "./pending_operations.ts";
import type { Situation } from "./procedure_facts.ts";
import { LOST_MS, YIELD_MS } from "./timers.ts";

const { MachineLocked, WaitingForHealthyMachine, WaitingForRolloutSlot } = RolloutReason;
/** The reasons of a machine set in which a change waits for a slot. */
const CHANGE_WAITS: readonly string[] = [WaitingForRolloutSlot.code, WaitingForHealthyMachine.code];

/** A returned slot is not used again, because the set may be assigning it to another machine. */
export function decideRebootSlot(situation: Situation): RebootSlot {
  const { id, record, operations, slots } = situation;
  const reboot = operations.find(({ purpose }) => purpose === Purpose.REBOOT);
  if (reboot === undefined) return RebootSlot.UNSPECIFIED;
  if (mustReturn(reboot, situation)) return RebootSlot.RETURNED;
  if (!slots?.spec.reboots.includes(id)) return RebootSlot.REQUESTED;
  const isOwn = [RebootSlot.REQUESTED, RebootSlot.HELD].includes(record.rebootSlot);
  return isOwn ? RebootSlot.HELD : RebootSlot.RETURNED;
}

function mustReturn(
  { operationId, isSent }: PendingOperation,
  { record, holds, slots, evidence, nowMs }: Situation,
): boolean {
  const { step, reboot, reasonCode } = record;
  const elapsedMs = nowMs - instantMs(isSent && reboot?.sent || record.since);
  if (isSent && step === Step.READY) {
    return elapsedMs > LOST_MS || holds.lock?.code === MachineLocked.code;
  }
  if (holds.lock || step === Step.QUEUED && findRefusal(asGuarded(record), holds)) return true;
  const mayYield = record.rebootSlot === RebootSlot.HELD && record.purpose === Purpose.REBOOT &&
    !record.isBroken;
  if (!mayYield || !CHANGE_WAITS.includes(slots?.spec.reasonCode ?? "")) return false;
  // The call may have succeeded although its response was lost.
  if (step === Step.READY && reboot?.ticket === operationId) return elapsedMs > LOST_MS;
  const isStalled = step === Step.QUEUED || evidence?.live === undefined ||
    storedReason(reasonCode, "").severity !== "progress";
  return isStalled && elapsedMs >= YIELD_MS;
}
