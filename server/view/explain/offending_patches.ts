// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the config patches behind a change that fails the health gate.
 *
 * A recorded failure has them from the change history. Otherwise a patch is named if it applies to the
 * machine and contains a setting that the machine's last change added. Callers who may not read
 * patches get no names.
 *
 * @module
 */

import {
  appliesTo,
  settingsIn,
  settingsOfDiff,
} from "../../../controllers/rollout/observer/suspects.ts";
import { type Metadata, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { LABEL_CLUSTER, LABEL_MACHINE, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ConfigRollback, heldPatches } from "../../../resources/config/config_rollback.ts";

const MAX_NAMED_PATCHES = 3;

/** The enabled patches of a machine. The metadata has its UUID, cluster and machine set. */
export function patchesOf(reader: StateView, machine: Metadata): Resource<typeof ConfigPatch>[] {
  return [
    ...listResources(reader, ConfigPatch, { [LABEL_MACHINE]: machine.id }),
    ...listResources(reader, ConfigPatch, { [LABEL_CLUSTER]: machine.labels[LABEL_CLUSTER] ?? "" }),
  ].filter(({ metadata }) => appliesTo(machine, metadata.labels));
}

/** The IDs of the patches that may have broken a machine. */
export function patchesBehindLastChange(reader: StateView, machine: string): string[] {
  const rollback = peekResource(reader, ConfigRollback, machine)?.spec;
  if (rollback?.restored || rollback?.proposed) return heldPatches(rollback);
  const failure = peekResource(reader, HealthGateFailure, machine)?.spec;
  if (failure?.configSha256 && failure.patches.length > 0) {
    return failure.patches.map(({ id }) => id);
  }
  const status = peekResource(reader, ClusterMachineConfigStatus, machine);
  if (status === undefined) return [];
  const settings = settingsOfDiff(status.spec.lastChange?.diff ?? "", "+");
  if (settings.length === 0) return [];
  return patchesOf(reader, status.metadata)
    .filter(({ spec }) => settingsIn(spec.data, settings).length > 0)
    .map(({ metadata }) => metadata.id);
}

/** The machines whose last change a wait is about; none for waits outside the health gate. */
function changedMachines(reader: StateView, wait: ControllerWaitSpec): string[] {
  const { code, itemId, itemType } = wait;
  const { HealthGatePending, HealthGateFailed, RolloutStopped, WaitingForHealthyMachine } =
    RolloutReason;
  if (code === HealthGatePending.code || code === HealthGateFailed.code) return [itemId];
  const { PatchRolledBack, RollbackProposed } = RolloutReason;
  if (code === PatchRolledBack.code || code === RollbackProposed.code) return [itemId];
  if (code !== RolloutStopped.code && code !== WaitingForHealthyMachine.code) return [];
  const member = reader.peek({ ...refOf(MachineSetSlots, itemId), type: itemType });
  const set = member?.metadata.labels[LABEL_MACHINE_SET] ?? itemId;
  const { slots = [], changed = [] } = peekResource(reader, MachineSetSlots, set)?.spec ?? {};
  return [...slots, ...changed].slice(0, MAX_NAMED_PATCHES).map(({ machine }) => machine);
}

/** A suffix for the wait's message, such as ` (config patch "500-kubelet")`; empty if none is found. */
export function describeOffendingPatches(reader: StateView, wait: ControllerWaitSpec): string {
  const ids = new Set(
    changedMachines(reader, wait).flatMap((id) => patchesBehindLastChange(reader, id)),
  );
  const names = [...ids].slice(0, MAX_NAMED_PATCHES).map((id) => JSON.stringify(id));
  return ids.size === 0 ? "" : ` (config patch${ids.size > 1 ? "es" : ""} ${names.join(", ")})`;
}
