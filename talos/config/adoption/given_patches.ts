// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies the patches that an adoption keeps as they are, and compares derived edits with them. @module */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { type ConfigModel, loadConfig } from "../config_load.ts";
import { applyConvertedPatches } from "../convert/convert.ts";
import type { MachineType } from "../generate/input.ts";
import { withoutInstallDisk } from "../patch/forbidden.ts";
import { type Edit, editsBetween, locationOf } from "./edits.ts";

/** The machines of a patch: one machine, all of a role, or else the whole cluster. */
export interface PatchScope {
  readonly machineId?: string;
  readonly machineType?: MachineType;
}

/** A file of the cluster's owner, or a patch that the server has. */
export interface GivenPatch extends PatchScope {
  readonly name: string;
  readonly text: string;
}

/** A given patch, and its effect on one machine. */
export interface AppliedPatch extends GivenPatch {
  readonly edits: readonly Edit[];
}

/** A generated configuration with the given patches. */
export interface PatchedConfig {
  readonly model: ConfigModel;
  readonly applied: readonly AppliedPatch[];
}

/** The server applies the patches of a higher rank later. */
export function rankOf({ machineId, machineType }: PatchScope): number {
  if (machineId !== undefined) return 2;
  return machineType === undefined ? 0 : 1;
}

/** Applies users' patches as the server does. */
export function applyAsServer(base: string, texts: readonly string[], talos: string): string {
  const content = texts.map(withoutInstallDisk).filter((text) => text !== "");
  return applyConvertedPatches(base, content, { minor: talosMinor(talos) });
}

/**
 * Applies the given patches of a machine.
 *
 * @throws CodedError `failedPrecondition` that names the patch which cannot be applied.
 */
export function applyGiven(
  base: string,
  patches: readonly GivenPatch[],
  machine: { readonly name: string; readonly talosVersion: string },
): PatchedConfig {
  let model = loadConfig(base);
  const applied = patches.map((patch, index): AppliedPatch => {
    const before = model;
    // The form of a later patch can change how the server converts an earlier one.
    const texts = patches.slice(0, index + 1).map(({ text }) => text);
    try {
      model = loadConfig(applyAsServer(base, texts, machine.talosVersion));
    } catch (error) {
      if (codeOf(error) !== "invalidArgument") throw error;
      throw new CodedError(
        "failedPrecondition",
        `Cannot apply patch "${patch.name}" to ${machine.name}: ${formatError(error)}; ` +
          "correct the patch, or limit it to the nodes that it is meant for",
      );
    }
    return { ...patch, edits: editsBetween(before, model) };
  });
  return { model, applied };
}

/** Whether the result depends on which of two edits comes first. */
export function overlaps(one: Edit, other: Edit): boolean {
  return one.kind === other.kind &&
    one.path.every((step, index) => step === (other.path[index] ?? step));
}

function replacesValue(model: ConfigModel, { kind, name, path, action }: Edit): boolean {
  const document = model.find((each) => each.kind === kind && each.name === name);
  const value = path.reduce<unknown>(
    (parent, step) => parent instanceof Map ? parent.get(step) : Object(parent)[step],
    document?.value,
  );
  return action !== "append" && value !== undefined;
}

/** Names the settings of given patches that the machine does not run, and that `edits` undo. */
export function findOverridden(
  { model, applied }: PatchedConfig,
  edits: readonly Edit[],
): string[] {
  return edits.flatMap((edit) => {
    const isUndone = (given: Edit): boolean => {
      const isSamePlace = given.name === edit.name && overlaps(given, edit);
      return isSamePlace && (given.action === "delete" || replacesValue(model, edit));
    };
    const patch = applied.findLast((each) => each.edits.some(isUndone));
    if (patch === undefined) return [];
    return `${locationOf(edit)} of patch "${patch.name}": the node runs another value, which a ` +
      "derived patch keeps";
  });
}
