// SPDX-License-Identifier: AGPL-3.0-or-later

/** The first step of a removal: wait for the disruption budget and the drain. @module */

import { RemovalStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { findDisruptionWait, REMOVAL_TICKET } from "../disruption/clearance.ts";
import { DONE, type Outcome, type Situation } from "./step.ts";

/** Whether a drain is useful: the machine runs, and its cluster continues without it. */
function canDrain({ facts, removal, progress }: Situation): boolean {
  // Evictions need no Talos session, so a started drain continues if the session breaks.
  const isRunning = facts.stage === Stage.MACHINE_STAGE_RUNNING ||
    progress.step === RemovalStep.DRAIN && facts.stage !== Stage.MACHINE_STAGE_MAINTENANCE;
  return !removal.isForced && !removal.isClusterLeaving && facts.isConnected && isRunning &&
    removal.node !== undefined && !removal.node.isShared && progress.resetInBoot === undefined;
}

/** Waits until the machine's MachineDisruption lets the removal continue. */
export function drainStep(situation: Situation): Outcome {
  const waiting = canDrain(situation) &&
    findDisruptionWait(situation.removal.disruption, REMOVAL_TICKET);
  return waiting ? { kind: "wait", waiting } : DONE;
}
