// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Ranks the disks of a machine without a disk selection, and decides whether the first one needs a
 * confirmation.
 *
 * Talos reports a disk in a format that it does not know exactly like a blank one. So such a disk is
 * taken without asking only if it is the only candidate, or the machine shows no earlier use. The
 * disk of an old operating system comes first, also because the firmware boots from it.
 *
 * @module
 */

import {
  DiskContent_Kind as Kind,
  type InstallDisk,
  type InstallDiskChoice,
  InstallDiskChoice_Proposal as Proposal,
} from "../../../proto/gen/batuta/disk_pb.ts";
import { hasNoKnownFormat, hasOperatingSystem } from "../../../resources/machine/disks.ts";
import { type DiskUse, findFailingUse, findReservedDisks } from "./configured_disks.ts";
import {
  type CheckedDisk,
  hasLocalDisk,
  isOnlyDisk,
  isSharedLun,
  physicalDisksOf,
} from "./usable_disks.ts";

/** The facts about a machine's disks that the disks themselves do not show. */
export interface DiskKnowledge {
  /** The parts of the configuration that store data on a disk. */
  readonly uses: readonly DiskUse[];
  /** The disk on which the server last saw Talos, or else another operating system; may be empty. */
  readonly systemDiskId: string;
  /** The other disks at that time. */
  readonly dataDiskIds: readonly string[];
}

/** The knowledge about a new machine without a configuration. */
export const NO_KNOWLEDGE: DiskKnowledge = { uses: [], systemDiskId: "", dataDiskIds: [] };

/** A usable physical disk. */
export interface Candidate {
  readonly disk: InstallDisk;
  /** Why only a user may select the disk, worded to follow its name. */
  readonly objection: string | undefined;
}

const PREFERENCE = ["oldSystem", "formerSystemDisk", "other", "formerDataDisk"] as const;

/** The usable physical disks in the order of preference, and then from the smallest. */
export function listCandidates(disks: readonly CheckedDisk[], known: DiskKnowledge): Candidate[] {
  const reserved = reservedDisksOf(disks, known);
  const rankOf = (checked: CheckedDisk): number => PREFERENCE.indexOf(roleOf(checked, known));
  return usableDisksOf(disks)
    .sort((a, b) => rankOf(a) - rankOf(b) || Number(a.disk.size - b.disk.size))
    .map((checked) => {
      const use = reserved.get(checked.devPath);
      const failing = findFailingUse(known.uses, { ...checked.device, devPath: checked.devPath });
      const doubt = failing &&
        `may be used by ${failing.name}, whose selector fails: ${failing.error}`;
      const objection = use ? `is used by ${use}` : findObjection(checked, disks) ?? doubt;
      return { disk: checked.disk, objection };
    });
}

/** Why the server must not choose a disk, worded to follow its name. */
export function findObjection(
  { device, devPath, disk, arrays }: CheckedDisk,
  disks: readonly CheckedDisk[],
): string | undefined {
  if (isSharedLun(device) && hasLocalDisk(disks)) return "is a LUN that other hosts may share";
  if (arrays.length > 0 && !hasOperatingSystem(disk)) return "is a member of a RAID array";
  if (disk.content?.kind === Kind.DATA) return "holds data";
  const isKnown = disk.content !== undefined;
  return isKnown || isOnlyDisk(disks, devPath) ? undefined : "cannot be read";
}

/**
 * The disks that show earlier use. A disk stays listed until it is seen
 * without content, so a disk failure never makes a machine look new.
 */
export function listUsedDisks(
  disks: readonly CheckedDisk[],
  earlier: readonly InstallDisk[],
): InstallDisk[] {
  const used = new Map(earlier.map((disk) => [disk.id, disk]));
  for (const { disk, device, arrays, skipReason } of physicalDisksOf(disks)) {
    // Data on a LUN may be another host's, and says nothing about the local disks.
    const isForeign = isSharedLun(device) && hasLocalDisk(disks) && !hasOperatingSystem(disk);
    const isMember = arrays.length > 0 || skipReason !== "";
    const looksUnused = hasNoKnownFormat(disk) && !isMember;
    if (looksUnused || isForeign) used.delete(disk.id);
    else used.set(disk.id, { ...disk, content: disk.content ?? used.get(disk.id)?.content });
  }
  return [...used.values()];
}

/** Why a disk that the server has chosen needs a confirmation. */
export function proposalOf(
  disk: InstallDisk,
  choice: InstallDiskChoice,
  disks: readonly CheckedDisk[],
  known: DiskKnowledge,
): Proposal {
  if (!hasNoKnownFormat(disk)) {
    const wasOneOfSeveral = !choice.isOnlyDisk || choice.proposal !== Proposal.NONE;
    return wasOneOfSeveral ? Proposal.OLD_SYSTEM : Proposal.NONE;
  }
  if (choice.wasWiped || disk.id === known.systemDiskId) return Proposal.NONE;
  if (known.dataDiskIds.includes(disk.id)) return Proposal.FORMER_DATA_DISK;
  if (choice.usedDisks.length === 0) return Proposal.NONE;
  const reserved = reservedDisksOf(disks, known);
  const isOnlyCandidate = [...physicalDisksOf(disks).map((each) => each.disk), ...choice.usedDisks]
    .every(({ id, path }) => id === disk.id || reserved.has(path));
  return isOnlyCandidate ? Proposal.NONE : Proposal.USED_MACHINE;
}

function roleOf({ disk }: CheckedDisk, known: DiskKnowledge): typeof PREFERENCE[number] {
  if (hasOperatingSystem(disk)) return "oldSystem";
  if (disk.id === known.systemDiskId) return "formerSystemDisk";
  return known.dataDiskIds.includes(disk.id) ? "formerDataDisk" : "other";
}

function usableDisksOf(disks: readonly CheckedDisk[]): CheckedDisk[] {
  return physicalDisksOf(disks).filter(({ skipReason }) => skipReason === "");
}

function reservedDisksOf(
  disks: readonly CheckedDisk[],
  { uses }: DiskKnowledge,
): ReadonlyMap<string, string> {
  const devices = usableDisksOf(disks).map(({ device, devPath }) => ({ ...device, devPath }));
  return findReservedDisks(uses, devices);
}
