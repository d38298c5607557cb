// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes a machine's current and requested kernel arguments, and why they differ. @module */

import { redactParameters } from "../../../lib/base/redact.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, first, many, one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_SCHEMATIC_ERROR, LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosKernelCmdline } from "../../../resources/talos_cache/runtime.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { KernelArgs, KernelArgsStatus } from "../../../resources/talos/kernel_args.ts";
import { SchematicConfiguration } from "../../../resources/talos/extensions.ts";
import {
  isReservedKernelArgument,
  splitArguments,
} from "../../../resources/talos/upgrade_rules.ts";
import { schematicParts } from "../../../talos/config/schematic_text.ts";

const INPUTS = {
  status: one(MachineStatus),
  member: one(ClusterMachine),
  schematic: one(SchematicConfiguration),
  cmdline: first(many(TalosKernelCmdline, LABEL_CACHED_MACHINE)),
};

export function kernelArgsStatusController(): Controller {
  return defineController({
    name: "upgrade.KernelArgsStatusController",
    primary: KernelArgs,
    inputs: INPUTS,
    output: KernelArgsStatus,
    keepsPrimary: false,
    plan: planKernelArgsStatus,
  });
}

function planKernelArgsStatus(
  { spec }: Resource<typeof KernelArgs>,
  { status, member, schematic, cmdline }: FactsOf<typeof INPUTS>,
): Plan<typeof KernelArgsStatus> {
  const args = splitArguments(spec.args);
  const currentArgs = schematicParts(status?.spec.schematic?.raw ?? "").args.filter((arg) =>
    !isReservedKernelArgument(arg)
  );
  const unmetConditions = args.join(" ") === currentArgs.join(" ") ? [] : [
    status?.spec.connected === true ? undefined : "the machine is not connected",
    member === undefined
      ? "the kernel arguments are applied when the machine joins a cluster"
      : undefined,
    schematic?.metadata.annotations[ANNOTATION_SCHEMATIC_ERROR],
  ].filter((condition) => condition !== undefined);
  return {
    kind: "write",
    spec: {
      args,
      currentArgs,
      unmetConditions,
      currentCmdline: redactParameters(cmdline?.spec.cmdline ?? ""),
    },
    ...(unmetConditions.length === 0
      ? {}
      : { waiting: UpgradeReason.KernelArgsPending(unmetConditions.join("; ")) }),
  };
}
