// SPDX-License-Identifier: AGPL-3.0-or-later

/** The messages of a removal that cannot continue. @module */

import { sh } from "../../../lib/base/shell.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { type MachineRemoval } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";

interface StepState {
  readonly current: Resource<typeof ClusterMachineConfigStatus>;
  readonly progress: MachineRemoval;
}

/** Advice on how to force the removal. */
export function forceRemoveAdvice({ current }: StepState): string {
  return `force-remove the machine with "${sh`batuta ctl machine release ${current.metadata.id}`}"`;
}

/** Why a removal waits for the machine's connection. */
export function disconnectedMessage({ progress: { resetAt } }: StepState): string {
  const toldAt = resetAt && new Date(instantMs(resetAt)).toISOString();
  return toldAt === undefined
    ? "the machine must be reset and is not connected"
    : `the machine accepted a reset at ${toldAt} and has not come back`;
}
