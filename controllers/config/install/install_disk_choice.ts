// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Chooses a member's install disk once, and finds that disk again by its ID.
 *
 * The first choice is made among the disks that the machine had while it was free, because a plan
 * has read those. So a reboot that renames disks changes nothing, also while the server is down. A
 * missing disk is never replaced: only a new selection or a new membership chooses again.
 *
 * Every call that installs, and each destruction of a RAID array, follows a fresh read of the
 * disks. Neither unknown content nor "no known format" counts as empty.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { type FactsOf, one, quiet } from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  DiskContent_Kind as Kind,
  type InstallDisk,
  type InstallDiskChoice,
  InstallDiskChoiceSchema,
} from "../../../proto/gen/batuta/disk_pb.ts";
import type { MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  describeContent,
  describeDisk,
  hasNoKnownFormat,
  hasOperatingSystem,
  identifyDisks,
} from "../../../resources/machine/disks.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { listDiskUses } from "./configured_disks.ts";
import { type DiskKnowledge, findObjection, listUsedDisks, proposalOf } from "./default_disk.ts";
import { chooseInstallDisk, type SelectedDisk } from "./install_disk.ts";
import { canDestroyArrays, findUnreadableArray, followArrays } from "./raid_arrays.ts";
import { checkDisks, type CheckedDisk, isOnlyDisk, physicalDisksOf } from "./usable_disks.ts";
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
  /** The arrays of the choice that still exist. */
  readonly remainingArrays?: readonly InstallDisk[];
}

interface ChoiceContext extends DiskKnowledge {
  /** No user has selected a disk. */
  readonly isAutomatic: boolean;
}

/** Finds the install disk among a machine's present disks. */
export function resolveInstallDisk(
  reported: readonly BlockDevice[],
  talosVersion: string,
  facts: FactsOf<typeof DISK_CHOICE_INPUTS>,
): ResolvedDisk {
  const { patches, node, current } = facts;
  const { dataDiskIds = [], systemDiskId = "", disksWhenFree = [] } = current?.spec ?? {};
  const destroysArrays = canDestroyArrays(talosVersion);
  const check = (devices: readonly BlockDevice[]): readonly CheckedDisk[] =>
    checkDisks(withDataDisks(devices, dataDiskIds), { destroysArrays });
  const disks = check(reported);
  const stored = patches && current?.spec.choice;
  const selection = chosenBy(facts);
  if ("conflict" in selection) return { disk: "", message: selection.conflict, choice: stored };
  const { wanted } = selection;
  if (patches === undefined || reported.some(({ systemDisk }) => systemDisk)) {
    const selected = chooseInstallDisk(disks, wanted, { uses: [], dataDiskIds, systemDiskId });
    return { ...selected, choice: stored };
  }
  const isAutomatic = wanted === undefined;
  const uses = isAutomatic ? listDiskUses(patches.spec.patches) : [];
  const context: ChoiceContext = { isAutomatic, uses, dataDiskIds, systemDiskId };
  const inputsSha256 = createHash("sha256")
    .update(JSON.stringify([node && instantMs(node.metadata.created), wanted, uses])).digest("hex");
  const choose = (among: readonly CheckedDisk[]): InstallDiskChoice | undefined => {
    const path = chooseInstallDisk(among, wanted, context).disk;
    if (path === "") return undefined;
    const disk = among.find(({ devPath }) => devPath === path)?.disk;
    return locate(create(InstallDiskChoiceSchema, { disk, inputsSha256 }), among, context).choice;
  };
  const earlier = stored?.inputsSha256 === inputsSha256 ? stored : undefined;
  const whenFree = check(disksWhenFree);
  const planned = earlier?.disk ? earlier : choose(whenFree);
  if (planned !== undefined) return locate(planned, disks, context);
  // No plan has named any of several disks with data, so none is taken once the others are missing.
  const hadSeveral = [whenFree, disks].some((among) => physicalDisksOf(among).length > 1);
  const hasChanged = earlier !== undefined || isAutomatic && hadSeveral;
  const usedDisks = hasChanged
    ? listUsedDisks(disks, earlier?.usedDisks ?? listUsedDisks(whenFree, []))
    : [];
  const choice = choose(disks);
  if (choice !== undefined) {
    return locate(
      { ...choice, usedDisks, hasChanged: hasChanged && choice.isOnlyDisk },
      disks,
      context,
    );
  }
  return {
    ...chooseInstallDisk(disks, wanted, context),
    ...hasChanged && { choice: create(InstallDiskChoiceSchema, { inputsSha256, usedDisks }) },
  };
}

/**
 * The ID of the disk with an old operating system; empty if there is none. Once a user has wiped that
 * disk, the machine looks new, although its other disks may hold data that Talos does not recognize.
 */
export function oldSystemDiskIdOf(disks: readonly CheckedDisk[]): string {
  const { disk: path } = chooseInstallDisk(disks, undefined);
  const disk = disks.find(({ devPath }) => devPath === path)?.disk;
  return disk && hasOperatingSystem(disk) ? disk.id : "";
}

/**
 * The IDs of the system disk, and of the disks that could pass for blank or for an old operating
 * system once that disk has failed; `undefined` without a system disk.
 */
export function findDiskRoles(
  disks: readonly CheckedDisk[],
): { systemDiskId: string; dataDiskIds: string[] } | undefined {
  const system = disks.find(({ device }) => device.systemDisk);
  const others = disks.filter((each) => each !== system).map(({ disk }) => disk)
    .filter((disk) => hasOperatingSystem(disk) || hasNoKnownFormat(disk));
  return system && { systemDiskId: system.disk.id, dataDiskIds: others.map(({ id }) => id) };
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
  disks: readonly CheckedDisk[],
  context: ChoiceContext,
): ResolvedDisk {
  const before = choice.disk;
  const none = (problem: string): ResolvedDisk => ({
    disk: "",
    message: `the chosen install disk, ${before && describeDisk(before)}, ${problem}; select ` +
      "another install disk, or remove the machine from its set and add it again",
    choice,
  });
  const found = disks.find(({ disk }) => disk.id === before?.id);
  if (found === undefined) return none("is missing");
  if (found.skipReason) return none(`cannot be used: ${found.skipReason}`);
  if (before?.content && !found.disk.content) return none("cannot be read");
  const { disk, arrays } = followArrays(choice, found);
  const unread = findUnreadableArray(choice, found.arrays);
  if (unread) return none(`is a part of ${unread.path}, which cannot be read`);
  const content = describeContent(disk.content);
  const hasOtherContent = describeContent(before?.content) !== content;
  const objection = context.isAutomatic && findObjection({ ...found, disk }, disks);
  if (objection) return none(hasOtherContent ? `now has ${content}` : objection);
  const hasChanged = before?.content !== undefined && hasOtherContent;
  const present: InstallDiskChoice = {
    ...choice,
    disk,
    arrays,
    isOnlyDisk: isOnlyDisk(disks, disk.path),
    hasChanged: choice.hasChanged || hasChanged,
    usedDisks: listUsedDisks(disks, choice.usedDisks).filter(({ id }) => id !== disk.id),
    wasWiped: hasNoKnownFormat(disk) && (choice.wasWiped || hasChanged),
  };
  if (context.isAutomatic) present.proposal = proposalOf(disk, present, disks, context);
  return { disk: disk.path, message: "", choice: present, remainingArrays: found.arrays };
}
