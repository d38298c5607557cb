// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Refuses a configuration that has a held change. The generator leaves held patches out
 * (`config/generate/held_patches.ts`), but it may lag, or not know the machine's patches.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { type FactsOf, type Found, one, quiet, siblings } from "../../../lib/cosi/inputs.ts";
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
  listRollbacks,
  pinsAllPatches,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { findHold, mayHoldPatches } from "../../../resources/maintenance/hold.ts";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import { CHANGE_HOLDS } from "../../shared/holds.ts";

/** The inputs, for a ClusterMachine. */
export const HELD_CHANGE_INPUTS = {
  rollbacks: siblings(ConfigRollback, LABEL_CLUSTER),
  holds: CHANGE_HOLDS,
  desired: quiet(one(ClusterMachineConfigPatch)),
  applied: quiet(one(AppliedPatches)),
  status: quiet(one(ClusterMachineConfigStatus)),
};

type Facts = FactsOf<typeof HELD_CHANGE_INPUTS>;

/** Why a machine must not get this configuration. A change that the machine already runs holds nothing. */
export function findHeldChange(
  { id, labels }: Pick<Metadata, "id" | "labels">,
  config: Found<typeof ClusterMachineConfig>,
  facts: Facts,
): Reason | undefined {
  const { rollbacks, holds, desired, applied } = facts;
  if (rollbacks.length === 0 && !mayHoldPatches(holds)) return undefined;
  if (pinsAllPatches(rollbacks.find(({ metadata }) => metadata.id === id)?.spec)) return undefined;
  const running = applied?.spec.pending ?? applied?.spec.passed;
  const leftOut = config?.spec.origin?.heldPatches ?? [];
  const pending = changedPatches(running, desired && toPatchSet(desired))
    .filter((patch) => !leftOut.includes(patch));
  for (const { metadata, spec } of rollbacks) {
    const rollback = listRollbacks(spec).find((each) =>
      heldPatches(each).some((patch) => pending.includes(patch))
    );
    if (rollback) return RolloutReason.PatchHeld(metadata.id, rollback.restored !== undefined);
  }
  return findPatchHold({ id, labels }, running && pending, facts);
}

/** A machine that joins is not held. */
function findPatchHold(
  { id: machine, labels }: Pick<Metadata, "id" | "labels">,
  patches: readonly string[] | undefined,
  { holds, status, applied }: Facts,
): Reason | undefined {
  if (!status?.spec.clusterMachineConfigSha256) return undefined;
  // A machine that records its patches may have got its last change without the staged patch.
  const mayLackPatch = applied !== undefined && holds.stops?.some(({ change }) => change?.patch);
  const lastChangeMs = mayLackPatch ? 0 : instantMs(status.spec.lastChange?.time);
  const machineSet = labels[LABEL_MACHINE_SET];
  const change = { kind: "config", patches, machineSet, lastChangeMs } as const;
  // The next change of a machine in the health gate may be its fix, which no staged upgrade stops.
  const applicable = status.spec.gate ? { rollouts: patches && holds.rollouts } : holds;
  return findHold(applicable, "includeChange", { machine, change })?.blocker;
}
