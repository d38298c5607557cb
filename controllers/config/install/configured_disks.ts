// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the disks that a machine's config patches use for data. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import type { MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice } from "../../../proto/gen/omni/specs_pb.ts";
import { parseConfigText } from "../../../talos/config/config_text.ts";
import { parseStrategicPatch, type StrategicPart } from "../../../talos/config/patch/patch.ts";
import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { pickList, pickText } from "../../../talos/config/validate/checks.ts";
import { compileDiskSelector } from "./disk_selector.ts";

/** A part of the configuration that stores data on the disks that an expression selects. */
export interface DiskUse {
  /** Such as `UserVolumeConfig data`. */
  readonly name: string;
  readonly expression: string;
  /** Otherwise it is a partition, which may share a disk with the system. */
  readonly isWholeDisk: boolean;
}

const VOLUME_KIND = /VolumeConfig|LVMVolumeGroupConfig|RAIDArrayConfig/;

/** Reads `machine.disks` and the volume documents of all patches, in order. */
export function listDiskUses(patches: readonly string[]): DiskUse[] {
  const volumes = new Map<string, DiskUse>();
  let paths: string[] = [];
  for (const part of patches.flatMap(partsOf)) {
    if (part.kind !== "merge") {
      const { kind, name, path } = part.selector;
      if (path.length === 0) volumes.delete(`${kind} ${name}`);
      if (kind === MAIN_KIND && path.join(".") === "machine.disks") paths = [];
      continue;
    }
    const { kind, value } = part.document;
    paths.push(...pickList(value, "machine.disks").map((disk) => pickText(disk, "device")));
    if (!VOLUME_KIND.test(kind)) continue;
    const name = `${kind} ${part.document.name}`;
    const members = pickText(value, "provisioning.volumeSelector.match");
    const { expression = "false", isWholeDisk = false } = volumes.get(name) ?? {};
    volumes.set(name, {
      name,
      expression: members || pickText(value, "provisioning.diskSelector.match") || expression,
      isWholeDisk: isWholeDisk || members !== "" || pickText(value, "volumeType") === "disk",
    });
  }
  return [
    ...paths.map((path) => JSON.stringify(path)).map((path) => ({
      name: "machine.disks",
      expression: `disk.dev_path == ${path} || ${path} in disk.symlinks`,
      isWholeDisk: true,
    })),
    ...volumes.values(),
  ];
}

function partsOf(patch: string): readonly StrategicPart[] {
  if (!patch.includes("disks") && !VOLUME_KIND.test(patch)) return [];
  try {
    return parseStrategicPatch(parseConfigText(patch), { allowDuplicates: true });
  } catch (error) {
    // The generator reports an invalid patch.
    if (codeOf(error) !== "invalidArgument") throw error;
    return [];
  }
}

/**
 * The name of the use of each reserved disk, by path. An expression that matches every disk, such as
 * `!system_disk`, reserves none, unless it would take the whole system disk too.
 */
export function findReservedDisks(
  uses: readonly DiskUse[],
  devices: readonly BlockDevice[],
): ReadonlyMap<string, string> {
  return new Map(uses.flatMap(({ name, expression, isWholeDisk }) => {
    const select = compileDiskSelector(expression);
    const matching = (systemDisk: boolean) =>
      devices.filter((device) => {
        const selection = select({ ...device, systemDisk });
        return "isSelected" in selection && selection.isSelected;
      });
    const found = matching(false);
    const reserved = found.length < devices.length ? found : isWholeDisk ? matching(true) : [];
    return reserved.map(({ devPath }) => [devPath, name] as const);
  }));
}

/** The first use whose expression fails for the disk, which may therefore need that disk. */
export function findFailingUse(
  uses: readonly DiskUse[],
  device: BlockDevice,
): { readonly name: string; readonly error: string } | undefined {
  for (const { name, expression } of uses) {
    const selection = compileDiskSelector(expression)({ ...device, systemDisk: false });
    if ("error" in selection) return { name, error: selection.error };
  }
  return undefined;
}
