// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the install disk that users selected, from a MachineInstallDiskConfig or from config
 * patches.
 *
 * @module
 */

import { type FactsOf, one } from "../../../lib/cosi/inputs.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { MachineInstallDiskConfig } from "../../../resources/machine/installation.ts";
import { installDiskOf } from "../../../talos/config/patch/forbidden.ts";
import type { WantedDisk } from "./install_disk.ts";
import { patchedDiskSelector } from "./patched_disk_selector.ts";

/** The resources that can select a disk. */
export const DISK_SELECTION_INPUTS = {
  config: one(MachineInstallDiskConfig),
  /** The machine's patches in order. The last patch that selects a disk wins. */
  patches: one(ClusterMachineConfigPatch),
};

/** The disk selections of a machine. */
export type DiskSelections = FactsOf<typeof DISK_SELECTION_INPUTS>;

/** The selected disk, if any, or a conflict between different selections. */
export type ChosenDisk =
  | { readonly wanted: WantedDisk | undefined }
  | { readonly conflict: string };

/** Combines all disk selections of a machine. */
export function chosenBy({ config, patches }: DiskSelections): ChosenDisk {
  const texts = patches?.spec.patches ?? [];
  const disk = texts.map(installDiskOf).findLast((each) => each !== undefined);
  const selector = patchedDiskSelector(texts);
  if (selector !== undefined && "problem" in selector) return { conflict: selector.problem };
  const diskSelector = selector?.expression;
  const choices = [
    ...(config === undefined ? [] : [{ by: "its MachineInstallDiskConfig", ...config.spec }]),
    ...(disk === undefined ? [] : [{ by: "a patch", disk, diskSelector: "" }]),
    ...(diskSelector === undefined
      ? []
      : [{ by: "the diskSelector of a patch", disk: "", diskSelector }]),
  ];
  const [first] = choices;
  if (first === undefined) return { wanted: undefined };
  const isSame = ({ disk, diskSelector }: WantedDisk): boolean =>
    disk === first.disk && diskSelector === first.diskSelector;
  if (choices.every(isSame)) {
    return { wanted: { disk: first.disk, diskSelector: first.diskSelector } };
  }
  const all = choices.map(({ by, disk, diskSelector }) => `'${disk || diskSelector}' by ${by}`);
  return {
    conflict: `conflicting install disks are selected, ${all.join(", ")}: keep only one selection`,
  };
}
