// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the config patches behind a change that fails the health gate.
 *
 * A patch is named if it applies to the machine and contains a setting that the machine's last change
 * added. Callers who may not read patches get no names.
 *
 * @module
 */

import { type Metadata, refOf, type Resource } from "../../../cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../cosi/typed.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_slots.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/cluster_machine_config_status.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_DISABLED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";

const MAX_NAMED_PATCHES = 3;
/** Lines that unrelated patches share: the start of a document, and keys whose value follows. */
const STRUCTURE = /^(?:---|apiVersion:.*|.*:(?: [|>][-+\d]*)?)?$/;

/** The lines that a diff adds, as `key: value` or a list item, without indentation and quotes. */
function addedSettings(diff: string): string[] {
  return diff.split("\n").filter((line) => line.startsWith("+"))
    .map((line) => line.slice(1).replaceAll(/["']/g, "").trim().replace(/^- /, ""))
    .filter((setting) => !STRUCTURE.test(setting));
}

/** Whether a patch, in block or flow style, contains a setting. */
function containsSetting(patch: string, setting: string): boolean {
  const text = patch.replaceAll(/["']/g, "").replaceAll(/:[ \t]*/g, ":");
  // The diff shows a secret as asterisks, so only its key can be compared.
  return text.includes(setting.replaceAll(/:[ \t]*/g, ":").replace(/:\*+$/, ":"));
}

/** The enabled patches of a machine. The metadata has its UUID, cluster and machine set. */
export function patchesOf(
  reader: StateView,
  { id: machine, labels: own }: Metadata,
): Resource<typeof ConfigPatch>[] {
  return [
    ...listResources(reader, ConfigPatch, { [LABEL_MACHINE]: machine }),
    ...listResources(reader, ConfigPatch, { [LABEL_CLUSTER]: own[LABEL_CLUSTER] ?? "" }),
  ].filter(({ metadata: { labels } }) => {
    const applies = LABEL_CLUSTER_MACHINE in labels
      ? labels[LABEL_CLUSTER_MACHINE] === machine
      : [undefined, own[LABEL_MACHINE_SET]].includes(labels[LABEL_MACHINE_SET]);
    return applies && !(LABEL_DISABLED in labels);
  });
}

function patchesBehindLastChange(reader: StateView, machine: string): string[] {
  const status = peekResource(reader, ClusterMachineConfigStatus, machine);
  if (status === undefined) return [];
  const settings = addedSettings(status.spec.lastChange?.diff ?? "");
  if (settings.length === 0) return [];
  return patchesOf(reader, status.metadata)
    .filter(({ spec }) => settings.some((setting) => containsSetting(spec.data, setting))).map((
      { metadata },
    ) => metadata.id);
}

/** The machines whose last change a wait is about; none for waits outside the health gate. */
function changedMachines(reader: StateView, wait: ControllerWaitSpec): string[] {
  const { code, itemId, itemType } = wait;
  const { HealthGatePending, HealthGateFailed, RolloutStopped, WaitingForHealthyMachine } =
    RolloutReason;
  if (code === HealthGatePending.code || code === HealthGateFailed.code) return [itemId];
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
