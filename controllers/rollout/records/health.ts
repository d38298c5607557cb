// SPDX-License-Identifier: AGPL-3.0-or-later

/** Attributes the failure of a machine to the changes that it has received. @module */

import {
  type MachineObservationSpec,
  MachineObservationSpec_Operation as Operation,
  MachineObservationSpec_Phase as ObservedPhase,
} from "../../../proto/gen/batuta/observation_pb.ts";
import { derived, narrowed, one } from "../../../lib/cosi/inputs.ts";
import {
  isFailing,
  operationOf,
  type RolloutOperation,
} from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { isFailedPhase } from "../observer/phases.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** The stored health of a changed machine. */
interface Health {
  /** It has failed after some change, and has not recovered. */
  readonly isUnhealthy: boolean;
  /** Set if the last change of this operation is at fault. */
  readonly blamed?: { readonly operation: RolloutOperation; readonly phase: Phase };
}

/** A repair belongs to no rollout. */
const OPERATIONS: Partial<Record<Operation, RolloutOperation>> = {
  [Operation.CONFIG]: "config",
  [Operation.POD_RESTART]: "config",
  [Operation.UPGRADE]: "upgrade",
  [Operation.REBOOT]: "reboot",
};

/** The input for a machine's health, as its observer has stored it. */
export const MACHINE_HEALTH = derived({
  observation: narrowed(MachineObservation, (spec) => spec && [healthOf(spec), spec.change]),
  status: one(ClusterMachineConfigStatus),
}, ({ observation, status }): Health => {
  if (observation === undefined) return { isUnhealthy: false };
  const { operation, change } = observation.spec;
  const health = healthOf(observation.spec);
  const isOfEarlierConfig = operation === Operation.CONFIG &&
    change !== status?.spec.clusterMachineConfigSha256;
  return isOfEarlierConfig ? { isUnhealthy: health.isUnhealthy } : health;
});

function healthOf(spec: MachineObservationSpec): Health {
  const [isUnhealthy, operation] = [isFailedPhase(spec.phase), OPERATIONS[spec.operation]];
  // Without a failure, the phase is inherited from an earlier change while its fix is verified.
  const hasFailed = isUnhealthy && spec.failure !== undefined;
  // Reboots can end before a fault has lasted long enough to count, and must not succeed over it.
  const failsAfterReboot = operation === "reboot" && spec.phase === ObservedPhase.PASSED &&
    spec.failedChecks.some(({ isInconclusive, isUnreachable }) => !isInconclusive || isUnreachable);
  if (operation === undefined || !(hasFailed || failsAfterReboot)) return { isUnhealthy };
  const phase = spec.phase === ObservedPhase.FAILED ? Phase.FAILED : Phase.DEGRADED;
  return { isUnhealthy, blamed: { operation, phase } };
}

/** A record before and after the progress of its operation. */
export interface Progressed {
  readonly before: MachineRollout;
  readonly after: MachineRollout;
}

/** Whether the machine runs the change, or one of its steps. */
function runsChange({ change, phase, received, isSuperseded }: MachineRollout): boolean {
  if (isSuperseded || received === undefined) return false;
  if (phase === Phase.QUEUED) {
    return change?.kind === Kind.KUBERNETES || change?.kind === Kind.ROTATION;
  }
  return phase === Phase.VERIFYING || phase === Phase.PASSED;
}

/** A failure stays with its change until the machine recovers, and a further change is not blamed. */
export function attributeFailure(
  records: readonly Progressed[],
  { isUnhealthy, blamed }: Health,
): MachineRollout[] {
  const stillFails = ({ before, after }: Progressed): boolean =>
    isUnhealthy && isFailing(before) && runsChange(after);
  const isExplained = records.some(stillFails);
  const lastMs = Math.max(...records.map(({ after }) => instantMs(after.received)));
  return records.map(({ before, after }) => {
    if (stillFails({ before, after })) return { ...after, phase: before.phase };
    if (isExplained || blamed?.operation !== operationOf(after) || !runsChange(after)) return after;
    const isSuspect = after.phase === Phase.VERIFYING || instantMs(after.received) === lastMs;
    return isSuspect ? { ...after, phase: blamed.phase } : after;
  });
}
