// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of a reboot that a user has requested. @module */

import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { isDone } from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { type NewChange, rolloutChange } from "./desired_changes.ts";
import type { RecordFacts } from "./record_facts.ts";
import { isRequestFor } from "../../safety/guards/pending_operations.ts";
import { hasWorkLeft } from "../../../resources/rollout/participants.ts";

function findTicket({ machine, request }: RecordFacts): string | undefined {
  const isReboot = request?.spec.purpose === Purpose.REBOOT && isRequestFor(machine, request);
  return isReboot ? request.spec.ticket : undefined;
}

/** A request that has no record yet. */
export function findRebootRequest(
  records: readonly MachineRollout[],
  facts: RecordFacts,
): NewChange | undefined {
  const target = findTicket(facts);
  const last = records.findLast(({ change }) => change?.kind === Kind.REBOOT);
  const isRecorded = last !== undefined && hasWorkLeft(last) && last.target === target;
  return target === undefined || isRecorded
    ? undefined
    : { change: rolloutChange(Kind.REBOOT), target };
}

/** Moves a record to its present phase. */
export function advanceReboot(record: MachineRollout, facts: RecordFacts): MachineRollout {
  if (isDone(record)) return record;
  const { step = Step.QUEUED, purpose, reboot: last } = facts.disruption?.spec ?? {};
  const reboot = last?.ticket === record.target ? last : undefined;
  const isRequested = findTicket(facts) === record.target;
  const hasBooted = reboot !== undefined && reboot.boot !== facts.boot;
  const received = record.received ?? (reboot?.sent || hasBooted ? facts.now : undefined);
  if (received === undefined) {
    if (!isRequested) return { ...record, isSuperseded: true };
    const isOwnDrain = purpose === Purpose.REBOOT || reboot !== undefined;
    return { ...record, phase: step !== Step.QUEUED && isOwnDrain ? Phase.APPLYING : Phase.QUEUED };
  }
  const at = (phase: Phase): MachineRollout => ({ ...record, received, phase, isSkipped: false });
  // The server deletes the request before it uncordons the node.
  if (!isRequested) {
    return at(reboot !== undefined && purpose === Purpose.REBOOT ? Phase.VERIFYING : Phase.PASSED);
  }
  if (reboot?.isStalled) return at(Phase.FAILED);
  return at(hasBooted ? Phase.VERIFYING : Phase.APPLYING);
}
