// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of the reboots that users have requested. @module */

import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import {
  machineAt,
  type OperationDraft,
  type Position,
  type ProgressFacts,
  stepsOf,
  summarize,
} from "./operation.ts";
import { describeRollouts, type Detail, positionOfRecord, rolloutsOfKind } from "./records.ts";

const [DRAINING, REBOOTING, VERIFYING] = [0, 1, 2];
const STEPS = stepsOf("Draining", "Rebooting", "Health check", "Ready");

function positionOf(facts: ProgressFacts, id: string, record: MachineRollout): Position {
  const { step, reason = "", reasonCode, since } = facts.view(MachineDisruption).get(id)?.spec ??
    {};
  const failure = reasonCode === DisruptionReason.RebootStalled.code ? reason : "";
  const at = (detail: Detail): Position =>
    positionOfRecord(facts, id, record, { ...detail, failure });
  if (record.phase === Phase.QUEUED) {
    const lock = machineLockOf(facts.view(MachineSetNode).get(id)?.metadata);
    return at({ step: DRAINING, text: lock ? "locked" : reason });
  }
  if (record.phase !== Phase.APPLYING) return at({ step: VERIFYING, text: reason });
  return at({
    step: step === Step.READY ? REBOOTING : DRAINING,
    text: reason,
    sinceMs: instantMs(since),
  });
}

/** A rolling reboot, or the reboot of one machine. */
export function rebootOperation(facts: ProgressFacts): OperationDraft | undefined {
  const rollout = rolloutsOfKind(facts, Kind.REBOOT).find(({ isOpen }) => isOpen);
  if (rollout === undefined) return undefined;
  const machines = [...rollout.records].flatMap(([id, record]) => {
    const member = facts.view(ClusterMachineStatus).get(id);
    return member ? machineAt(facts, member, positionOf(facts, id, record)) : [];
  });
  const [only] = machines.length === 1 ? machines : [];
  return {
    ...describeRollouts(facts, [rollout]),
    kind: "reboot",
    title: `Rebooting ${only?.name ?? "machines"}`,
    summary: summarize(machines, "rebooted"),
    steps: STEPS,
    machines,
  };
}
