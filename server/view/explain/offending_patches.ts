// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the suspect patches in the waits of the health gate, for callers who may read them. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { listSuspectPatches } from "../remedies/suspect_changes.ts";

const MAX_NAMED_PATCHES = 3;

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
    changedMachines(reader, wait).flatMap((id) => listSuspectPatches(reader, id)),
  );
  const names = [...ids].slice(0, MAX_NAMED_PATCHES).map((id) => JSON.stringify(id));
  return ids.size === 0 ? "" : ` (config patch${ids.size > 1 ? "es" : ""} ${names.join(", ")})`;
}
