// SPDX-License-Identifier: AGPL-3.0-or-later

/** Attributes the failure of a machine to the changes that it has received. @module */

import { derived, one } from "../../../lib/cosi/inputs.ts";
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
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";

/** The stored health of a changed machine. */
interface Health {
  /** It has failed after some change, and has not recovered. */
  readonly isUnhealthy: boolean;
  /** Set if the last change of this operation is at fault. */
  readonly blamed?: { readonly operation: RolloutOperation; readonly phase: Phase };
}

/** The input for a machine's health. */
export const MACHINE_HEALTH = derived(
  { failure: one(HealthGateFailure), status: one(ClusterMachineConfigStatus) },
  ({ failure, status }): Health => {
    const isUnhealthy = failure !== undefined;
    return isUnhealthy && failure.spec.configSha256 === status?.spec.clusterMachineConfigSha256
      ? { isUnhealthy, blamed: { operation: "config", phase: Phase.FAILED } }
      : { isUnhealthy };
  },
);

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
