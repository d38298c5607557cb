// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the configuration, patches and image of each machine of an exported cluster. @module */

import { changeSchematic, schematicParts } from "../../../talos/config/schematic_text.ts";
import { withoutJoinToken } from "../../../controllers/config/image/rejoin_schematic.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosExtensionStatus } from "../../../resources/talos_cache/runtime.ts";
import { withoutInstallDisk } from "../../../talos/config/patch/forbidden.ts";

const JOIN_ARGUMENT = /^(?:siderolink\.api|talos\.events\.sink|talos\.logging\.kernel)=/;

/** The machine's host name, or else its UUID. */
export function nameOfMachine(state: StateView, id: string): string {
  return peekResource(state, MachineStatus, id)?.spec.network?.hostname || id;
}

/** The last valid configuration that the server generated; empty if there is none yet. */
export function configOfMachine(state: StateView, id: string): string {
  return new TextDecoder().decode(peekResource(state, ClusterMachineConfig, id)?.spec.data);
}

/** The patches that `talosctl` can apply as they are. */
export function plainPatchesOf(state: StateView, id: string): { id: string; text: string }[] {
  const stored = peekResource(state, ClusterMachineConfigPatch, id);
  const ids = stored?.spec.patchIds ?? [];
  return (stored?.spec.patches ?? []).map((text, at) => ({
    id: ids[at] ?? `${id}-${at}`,
    text: withoutInstallDisk(text),
  }))
    .filter(({ text }) => !text.includes("$(secret:@") && text !== "");
}

/** The schematic of the image that the machine runs; empty if the machine does not report it. */
export function runningSchematicOf(state: StateView, id: string): string {
  return listResources(state, TalosExtensionStatus, { [LABEL_CACHED_MACHINE]: id })
    .find(({ spec }) => spec.metadata?.name === "schematic")?.spec.metadata?.extraInfo ?? "";
}

/** The running schematic without the server's kernel arguments; empty if it has none of them. */
export function detachedSchematicOf(state: StateView, id: string): string {
  const text = withoutJoinToken(runningSchematicOf(state, id));
  const { args } = schematicParts(text);
  if (!args.some((arg) => arg.startsWith("siderolink.api="))) return "";
  return changeSchematic(text, args.filter((arg) => !JOIN_ARGUMENT.test(arg)));
}
