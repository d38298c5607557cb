// SPDX-License-Identifier: AGPL-3.0-or-later

/** The phases of a changed machine. Every change of its phase goes through this table. @module */

import { MachineObservationSpec_Phase as Phase } from "../../../proto/gen/batuta/observation_pb.ts";

/** A changed machine is observed for this long after its rollout. @limit Rollouts */
export const WATCH_MS = 10 * 60_000;

/** What the observer has found. */
export type PhaseEvent =
  /** An operation has calls left to make, or the machine is rebooting. */
  | "changing"
  /** The machine runs the change, and has neither passed nor failed. */
  | "stabilizing"
  | "passed"
  | "failedInGate"
  | "failedAfterGate";

const { APPLYING, VERIFYING, PASSED, FAILED, DEGRADED } = Phase;

/** An event that is not listed leaves the phase. So no new change ends a failure before it passes. */
const TRANSITIONS: Readonly<Record<Phase, Partial<Record<PhaseEvent, Phase>>>> = {
  [APPLYING]: {
    stabilizing: VERIFYING,
    passed: PASSED,
    failedInGate: FAILED,
    failedAfterGate: FAILED,
  },
  [VERIFYING]: {
    changing: APPLYING,
    passed: PASSED,
    failedInGate: FAILED,
    failedAfterGate: FAILED,
  },
  [PASSED]: {
    changing: APPLYING,
    stabilizing: VERIFYING,
    failedInGate: FAILED,
    failedAfterGate: DEGRADED,
  },
  [FAILED]: { passed: PASSED },
  [DEGRADED]: { passed: PASSED, failedInGate: FAILED },
};

/** The phase that follows an event. */
export function nextPhase(from: Phase, event: PhaseEvent): Phase {
  return TRANSITIONS[from][event] ?? from;
}

/** Whether a machine has failed, and has not recovered. */
export function isFailedPhase(phase: Phase | undefined): boolean {
  return phase === FAILED || phase === DEGRADED;
}
