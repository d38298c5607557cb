// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An operation that is held before its first destructive call returns its slots and its own cordon,
 * and is admitted and drained again afterwards. A drain that a user has requested keeps both.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { isCordonRequested } from "../../safety/guards/pending_operations.ts";
import { type Metadata, writtenMs } from "../../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { asGuarded, findRefusal } from "../../safety/guards/guards.ts";
import { CALL_IGNORED_MS } from "../../safety/timers.ts";
import type { Situation } from "./procedure_facts.ts";

/** The hold that stops an operation that was admitted. Such an operation outlasts its window. */
export function findStoppingHold({ record, holds }: Situation): Reason | undefined {
  return record.hasStarted
    ? undefined
    : findRefusal(asGuarded(record), { ...holds, window: undefined });
}

/** A restored server lifts no cordon before its resume, because the cordon may be a later one. */
export function mustGiveWay(situation: Situation): boolean {
  return situation.record.step !== Step.QUEUED && !situation.isHeldByRestore &&
    findStoppingHold(situation) !== undefined;
}

/**
 * The other operations withdraw themselves, but a removal stays pending. After its drain, a control
 * plane may have left etcd.
 */
export function mustReleaseRemoval(machine: Metadata, situation: Situation): boolean {
  const { step = RemovalStep.NONE, resetInBoot } = situation.config?.spec.removal ?? {};
  const isIntact = LABEL_CONTROL_PLANE_ROLE in machine.labels
    ? step <= RemovalStep.DRAIN
    : resetInBoot === undefined;
  return situation.record.purpose === Purpose.REMOVAL && isIntact && mustGiveWay(situation) &&
    !isCordonRequested(situation);
}

/**
 * An upgrade cannot withdraw once its disk may have changed, so it is queued again. From then on, a
 * reboot may have been sent although its reply was lost.
 */
export function mustRequeueUpgrade(situation: Situation): boolean {
  const { record, upgrade, nowMs } = situation;
  if (record.purpose !== Purpose.UPGRADE || record.step !== Step.READY || !upgrade) return false;
  const mayBeSent = [UpgradeStep.INSTALL, UpgradeStep.REBOOT].includes(upgrade.spec.step) &&
    nowMs - writtenMs(upgrade.metadata) <= CALL_IGNORED_MS;
  return record.cordoned && !record.isBroken && !mayBeSent && mustGiveWay(situation) &&
    !isCordonRequested(situation);
}
