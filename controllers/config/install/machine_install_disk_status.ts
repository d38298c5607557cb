// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the selected install disk of each machine, and why other disks cannot be used.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { checkDisks, chooseInstallDisk, type InstallDiskChoice } from "./install_disk.ts";
import { chosenBy, DISK_SELECTION_INPUTS, type DiskSelections } from "./install_disk_selection.ts";

export function machineInstallDiskStatusController(): Controller {
  return defineController({
    name: "config.MachineInstallDiskStatusController",
    primary: MachineStatus,
    inputs: DISK_SELECTION_INPUTS,
    output: MachineInstallDiskStatus,
    plan: planMachineInstallDiskStatus,
  });
}

/** Selects the install disk. */
export function planMachineInstallDiskStatus(
  machine: Resource<typeof MachineStatus>,
  requested: DiskSelections,
): Plan<typeof MachineInstallDiskStatus> {
  const judged = checkDisks(machine.spec.hardware?.blockdevices ?? []);
  const disks = judged.map(({ devPath, skipReason, members }) => ({
    devPath,
    selectable: skipReason === "",
    skipReason,
    members: [...members],
  }));
  const wanted = chosenBy(requested);
  const choice: InstallDiskChoice = "conflict" in wanted
    ? { disk: "", message: wanted.conflict }
    : chooseInstallDisk(judged, wanted.wanted);
  const selection = JSON.stringify([wanted, disks]);
  return {
    kind: "write",
    spec: {
      ...choice,
      disks,
      selectionHash: createHash("sha256").update(selection).digest("hex"),
    },
  };
}
