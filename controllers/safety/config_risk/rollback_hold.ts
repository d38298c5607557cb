// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps a change that was rolled back on one machine from the rest of its cluster and of a fleet. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { derived, type FactsOf, one, quiet, siblings } from "../../../lib/cosi/inputs.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  AppliedPatches,
  changedPatches,
  ConfigRollback,
  heldPatches,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { HOLDS } from "../../shared/holds.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";

const INPUTS = {
  rollbacks: siblings(ConfigRollback, LABEL_CLUSTER),
  desired: quiet(one(ClusterMachineConfigPatch)),
  applied: quiet(one(AppliedPatches)),
  config: quiet(one(ClusterMachineConfig)),
};

/** Why a machine must not get its desired patches. A change that the machine already runs holds nothing. */
export function findRollbackHold(
  id: string,
  { rollbacks, desired, applied, config }: FactsOf<typeof INPUTS>,
): Reason | undefined {
  if (desired === undefined || rollbacks.length === 0) return undefined;
  if (rollbacks.some(({ metadata, spec }) => metadata.id === id && spec.restored)) return undefined;
  const running = applied?.spec.pending ?? applied?.spec.passed;
  const pending = new Set(changedPatches(running, toPatchSet(desired)));
  // A machine that joins has these at their last good version.
  for (const patch of config?.spec.origin?.heldPatches ?? []) pending.delete(patch);
  for (const { metadata, spec } of rollbacks) {
    const held = heldPatches(spec).filter((patch) => pending.has(patch));
    if (held.length > 0) return RolloutReason.PatchHeld(metadata.id, spec.restored !== undefined);
  }
}

const STOP_INPUTS = {
  holds: HOLDS,
  status: quiet(one(ClusterMachineConfigStatus)),
  rollback: quiet(one(ConfigRollback)),
};

/** Holds the running machines of a stopped staged change, except those that need a correction. */
export function findStagedHold(
  machineSet: string | undefined,
  { holds, status, rollback }: FactsOf<typeof STOP_INPUTS>,
): Reason | undefined {
  if (!status?.spec.clusterMachineConfigSha256 || status.spec.gate || rollback) return undefined;
  const lastChangeMs = instantMs(status.spec.lastChange?.time);
  const change = { kind: "config", patches: undefined, machineSet, lastChangeMs } as const;
  return findHold(holds, "includeChange", { change })?.blocker;
}

/** The input for a ClusterMachine. */
export const ROLLBACK_HOLD = derived(
  { ...INPUTS, ...STOP_INPUTS },
  (facts, { metadata: { id, labels } }) =>
    findRollbackHold(id, facts) ?? findStagedHold(labels[LABEL_MACHINE_SET], facts),
);
