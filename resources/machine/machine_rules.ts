// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates MachineClass, MachineInstallDiskConfig and MachineLabel resources. @module */

import type {
  MachineClassSpecSchema,
  MachineInstallDiskConfigSpecSchema,
  MachineLabelsSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { MachineSet } from "../cluster/machine_set.ts";
import { defineRules, onRemoval, onWrite, requireMachineId, type Rule } from "../rules.ts";
import { findFilterSyntax, labelsInUse } from "./class_selector.ts";
import { MachineClass, MachineLabel, MachineStatus } from "./machine.ts";
import { MachineInstallDiskConfig } from "./installation.ts";
import { checkProvisioningClass } from "../provider/machine_request_rules.ts";

const checkSelectors: Rule<typeof MachineClassSpecSchema> = ({ spec }, refuse) => {
  if (spec.autoProvision !== undefined || spec.matchLabels.length > 0) return;
  refuse("spec.matchLabels", "must contain at least one selector");
};

const checkSelectorTexts: Rule<typeof MachineClassSpecSchema> = (change, refuse, context) => {
  const isInUse = labelsInUse(() =>
    [...context.list(MachineLabel), ...context.list(MachineStatus)].map(({ metadata }) => metadata)
  );
  for (const [index, selector] of change.spec.matchLabels.entries()) {
    // A stored selector keeps its meaning, and does not block other edits of its class.
    if (change.stored?.spec.matchLabels.includes(selector)) continue;
    const problem = context.problemOf.labelSelector(selector) ??
      findFilterSyntax(selector, isInUse);
    if (problem !== undefined) refuse(`spec.matchLabels[${index}]`, `cannot be read: ${problem}`);
  }
};

const checkUnused: Rule<typeof MachineClassSpecSchema> = (change, refuse, context) => {
  const { id } = change.metadata;
  const users = context.list(MachineSet)
    .filter(({ spec }) => (spec.machineAllocation ?? spec.machineClass)?.name === id)
    .map(({ metadata }) => metadata.id);
  if (users.length > 0) refuse("the machine class", `is used by ${users.join(", ")}`);
};

/** Rules of a MachineClass. */
export const machineClassRules = defineRules({
  type: MachineClass,
  form: [onWrite(checkSelectors)],
  meaning: [onWrite(checkSelectorTexts), onWrite(checkProvisioningClass), onRemoval(checkUnused)],
});

const checkDisk: Rule<typeof MachineInstallDiskConfigSpecSchema> = ({ spec }, refuse) => {
  const { disk, diskSelector } = spec;
  if ((disk === "") === (diskSelector === "")) {
    refuse("spec", "must contain exactly one of disk and diskSelector");
  } else if (disk !== "" && !/^\/dev\/[^\s]+$/.test(disk)) {
    refuse("spec.disk", 'must be a path under "/dev/"', disk);
  }
};

const checkDiskSelector: Rule<typeof MachineInstallDiskConfigSpecSchema> = (
  { spec },
  refuse,
  context,
) => {
  if (spec.diskSelector === "") return;
  const problem = context.problemOf.diskSelector(spec.diskSelector);
  if (problem !== undefined) {
    refuse("spec.diskSelector", `must be a CEL expression: ${problem}`, spec.diskSelector);
  }
};

/** Rules of a MachineInstallDiskConfig. */
export const machineInstallDiskConfigRules = defineRules({
  type: MachineInstallDiskConfig,
  form: [requireMachineId(), onWrite(checkDisk)],
  meaning: [onWrite(checkDiskSelector)],
});

/** Labels with this prefix are reserved for the server. */
const SERVER_LABELS = "omni.sidero.dev/";

const checkLabels: Rule<typeof MachineLabelsSpecSchema> = ({ metadata, stored }, refuse) => {
  for (const name of Object.keys(metadata.labels)) {
    if (!name.startsWith(SERVER_LABELS)) continue;
    if (stored !== undefined && Object.hasOwn(stored.metadata.labels, name)) continue;
    refuse(`metadata.labels["${name}"]`, "is a label that the server sets itself");
  }
};

/** Rules of a MachineLabel. */
export const machineLabelRules = defineRules({
  type: MachineLabel,
  form: [requireMachineId(), onWrite(checkLabels)],
});
