// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Chooses a member's install disk once, and finds that disk again by its ID.
 *
 * The first choice is made among the disks that the machine had while it was free, because a plan
 * has read those. So a reboot that renames disks changes nothing, also while the server is down. A
 * missing disk is never replaced: only a new selection or a new membership chooses again.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { type FactsOf, one, quiet } from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  DiskContent_Kind as Kind,
  type InstallDiskChoice,
  InstallDiskChoiceSchema,
} from "../../../proto/gen/batuta/disk_pb.ts";
import type { MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { describeContent, describeDisk, identifyDisks } from "../../../resources/machine/disks.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { listDiskUses } from "./configured_disks.ts";
import {
  allowsAutomaticChoice,
  checkDisks,
  chooseInstallDisk,
  isOnlyDisk,
  physicalDisksOf,
  type SelectedDisk,
} from "./install_disk.ts";
import { chosenBy, DISK_SELECTION_INPUTS } from "./install_disk_selection.ts";

/** The inputs of the choice, in addition to the disks. */
export const DISK_CHOICE_INPUTS = {
  ...DISK_SELECTION_INPUTS,
  node: one(MachineSetNode),
  current: quiet(one(MachineInstallDiskStatus)),
};

/** The present path of the install disk, and the choice to store. A free machine has no choice. */
export interface ResolvedDisk extends SelectedDisk {
  readonly choice?: InstallDiskChoice | undefined;
}

/** Finds the install disk among a machine's present disks. */
export function resolveInstallDisk(
  reported: readonly BlockDevice[],
  facts: FactsOf<typeof DISK_CHOICE_INPUTS>,
): ResolvedDisk {
  const { patches, node, current } = facts;
  const dataDiskIds = current?.spec.dataDiskIds ?? [];
  const devices = withDataDisks(reported, dataDiskIds);
  const stored = patches && current?.spec.choice;
  const selection = chosenBy(facts);
  if ("conflict" in selection) return { disk: "", message: selection.conflict, choice: stored };
  const { wanted } = selection;
  if (patches === undefined || devices.some(({ systemDisk }) => systemDisk)) {
    return { ...chooseInstallDisk(checkDisks(devices), wanted), choice: stored };
  }
  const uses = wanted === undefined ? listDiskUses(patches.spec.patches) : [];
  const inputsSha256 = createHash("sha256")
    .update(JSON.stringify([node && instantMs(node.metadata.created), wanted, uses])).digest("hex");
  const select = (among: readonly BlockDevice[]) =>
    chooseInstallDisk(checkDisks(among), wanted, uses);
  const choose = (among: readonly BlockDevice[]): InstallDiskChoice | undefined => {
    const path = select(among).disk;
    if (path === "") return undefined;
    const disk = identifyDisks(among).find((each) => each.path === path);
    return create(InstallDiskChoiceSchema, {
      disk,
      inputsSha256,
      isOnlyDisk: isOnlyDisk(checkDisks(among), path),
    });
  };
  const earlier = stored?.inputsSha256 === inputsSha256 ? stored : undefined;
  const whenFree = withDataDisks(current?.spec.disksWhenFree ?? [], dataDiskIds);
  const planned = earlier?.disk ? earlier : choose(whenFree);
  if (planned !== undefined) return locate(planned, devices, wanted === undefined);
  // No plan has named any of several disks with data, so none is taken once the others are missing.
  const hasChanged = earlier !== undefined || wanted === undefined &&
      [whenFree, devices].some((among) => physicalDisksOf(checkDisks(among)).length > 1);
  const choice = choose(devices);
  if (choice !== undefined) {
    return locate(
      { ...choice, hasChanged: hasChanged && choice.isOnlyDisk },
      devices,
      wanted === undefined,
    );
  }
  return {
    ...select(devices),
    ...hasChanged && { choice: create(InstallDiskChoiceSchema, { inputsSha256 }) },
  };
}

/** The disks beside a system disk that could pass for an old operating system once that disk has failed. */
export function listDataDiskIds(devices: readonly BlockDevice[]): string[] {
  return identifyDisks(devices).filter(({ content }) => content?.kind === Kind.OPERATING_SYSTEM)
    .map(({ id }) => id);
}

function withDataDisks(
  devices: readonly BlockDevice[],
  ids: readonly string[],
): readonly BlockDevice[] {
  if (ids.length === 0) return devices;
  const disks = identifyDisks(devices);
  return devices.map((device, at) =>
    device.content?.kind === Kind.OPERATING_SYSTEM && ids.includes(disks[at]?.id ?? "")
      ? { ...device, content: { ...device.content, kind: Kind.DATA } }
      : device
  );
}

function locate(
  choice: InstallDiskChoice,
  devices: readonly BlockDevice[],
  isAutomatic: boolean,
): ResolvedDisk {
  const before = choice.disk;
  const none = (problem: string): ResolvedDisk => ({
    disk: "",
    message: `the chosen install disk, ${before && describeDisk(before)}, ${problem}; select ` +
      "another install disk, or remove the machine from its set and add it again",
    choice,
  });
  const disk = identifyDisks(devices).find(({ id }) => id === before?.id);
  if (disk === undefined) return none("is missing");
  const checked = checkDisks(devices);
  const skipReason = checked.find(({ devPath }) => devPath === disk.path)?.skipReason;
  if (skipReason) return none(`cannot be used: ${skipReason}`);
  if (before?.content && !disk.content) return none("cannot be read");
  const isOnly = isOnlyDisk(checked, disk.path);
  const content = describeContent(disk.content);
  if (isAutomatic && !allowsAutomaticChoice(disk, isOnly)) return none(`now has ${content}`);
  const hasChanged = choice.hasChanged ||
    before?.content !== undefined && describeContent(before.content) !== content;
  return {
    disk: disk.path,
    message: "",
    choice: { ...choice, disk, isOnlyDisk: isOnly, hasChanged },
  };
}
