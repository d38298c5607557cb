// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the config patches behind a change that fails the health gate.
 *
 * A patch is named if it applies to the machine and contains a setting that the machine's last change
 * added. Callers who may not read patches get no names.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { type Kind, type Metadata, type Ref, refOf } from "../../cosi/resource.ts";
import type { ControllerWaitSpec } from "../../proto/gen/batuta/engine_pb.ts";
import { MachineSetSlots } from "../cluster/machine_set_slots.ts";
import { ClusterMachineConfigStatus } from "../config/cluster_machine_config_status.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_DISABLED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { RolloutReason } from "../reasons/rollout.ts";

/** The part of an explanation's reader that this module uses. */
interface Reader {
  look(ref: Ref): Promise<{ readonly metadata: Metadata; readonly protoSpec: Uint8Array } | string>;
  labelled(kind: Kind, label: string, value: string): Promise<string[]>;
}

const MAX_NAMED_PATCHES = 3;

/** The lines that a diff adds, as `key: value` or a list item, without indentation and quotes. */
function addedSettings(diff: string): string[] {
  return diff.split("\n").filter((line) => line.startsWith("+"))
    .map((line) => line.slice(1).replaceAll(/["']/g, "").trim().replace(/^- /, ""))
    .filter((setting) => setting !== "" && !setting.endsWith(":"));
}

/** Whether a patch, in block or flow style, contains a setting. */
function containsSetting(patch: string, setting: string): boolean {
  const text = patch.replaceAll(/["']/g, "").replaceAll(/:[ \t]*/g, ":");
  // The diff shows a secret as asterisks, so only its key can be compared.
  return text.includes(setting.replaceAll(/:[ \t]*/g, ":").replace(/:\*+$/, ":"));
}

async function patchesBehindLastChange(reader: Reader, machine: string): Promise<string[]> {
  const status = await reader.look(refOf(ClusterMachineConfigStatus, machine));
  if (typeof status === "string") return [];
  const own = status.metadata.labels;
  const { lastChange } = fromBinary(ClusterMachineConfigStatus.schema, status.protoSpec);
  const settings = addedSettings(lastChange?.diff ?? "");
  if (settings.length === 0) return [];
  const found: string[] = [];
  for (
    const id of [
      ...await reader.labelled(ConfigPatch, LABEL_MACHINE, machine),
      ...await reader.labelled(ConfigPatch, LABEL_CLUSTER, own[LABEL_CLUSTER] ?? ""),
    ]
  ) {
    const patch = await reader.look(refOf(ConfigPatch, id));
    if (typeof patch === "string") continue;
    const { labels } = patch.metadata;
    const applies = LABEL_CLUSTER_MACHINE in labels
      ? labels[LABEL_CLUSTER_MACHINE] === machine
      : [undefined, own[LABEL_MACHINE_SET]].includes(labels[LABEL_MACHINE_SET]);
    if (!applies || LABEL_DISABLED in labels) continue;
    const { data } = fromBinary(ConfigPatch.schema, patch.protoSpec);
    if (settings.some((setting) => containsSetting(data, setting))) found.push(id);
  }
  return found;
}

/** The machines whose last change a wait is about; none for waits outside the health gate. */
async function changedMachines(reader: Reader, wait: ControllerWaitSpec): Promise<string[]> {
  const { code, itemId, itemType } = wait;
  const { HealthGatePending, HealthGateFailed, RolloutStopped, WaitingForHealthyMachine } =
    RolloutReason;
  if (code === HealthGatePending.code || code === HealthGateFailed.code) return [itemId];
  if (code !== RolloutStopped.code && code !== WaitingForHealthyMachine.code) return [];
  const member = await reader.look({ ...refOf(MachineSetSlots, itemId), type: itemType });
  const set = typeof member === "string" ? undefined : member.metadata.labels[LABEL_MACHINE_SET];
  const stored = await reader.look(refOf(MachineSetSlots, set ?? itemId));
  if (typeof stored === "string") return [];
  const { slots, changed } = fromBinary(MachineSetSlots.schema, stored.protoSpec);
  return [...slots, ...changed].slice(0, MAX_NAMED_PATCHES).map(({ machine }) => machine);
}

/** A suffix for the wait's message, such as ` (config patch "500-kubelet")`; empty if none is found. */
export async function describeOffendingPatches(
  reader: Reader,
  wait: ControllerWaitSpec,
): Promise<string> {
  const ids = new Set<string>();
  for (const machine of await changedMachines(reader, wait)) {
    for (const id of await patchesBehindLastChange(reader, machine)) ids.add(id);
  }
  const names = [...ids].slice(0, MAX_NAMED_PATCHES).map((id) => JSON.stringify(id));
  return ids.size === 0 ? "" : ` (config patch${ids.size > 1 ? "es" : ""} ${names.join(", ")})`;
}
