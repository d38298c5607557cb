// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides on which disks of a machine Talos can be installed. @module */

import type { MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice } from "../../../proto/gen/omni/specs_pb.ts";
import type { InstallDisk } from "../../../proto/gen/batuta/disk_pb.ts";
import {
  createDiskIdentifier,
  pathOfDevice,
  pathOfName,
} from "../../../resources/machine/disks.ts";
import { isVirtualDisk } from "../../machines/inventory/inventory.ts";
import { identifyArray, isRaidArray, withArrayContent } from "./raid_arrays.ts";

/** A disk and whether Talos can be installed on it. */
export interface CheckedDisk {
  readonly device: BlockDevice;
  /** The same disk with its ID. */
  readonly disk: InstallDisk;
  /** The software RAID arrays that an installation on the disk destroys first. */
  readonly arrays: InstallDisk[];
  readonly devPath: string;
  /** Why Talos cannot be installed on the disk. Empty for a usable disk. */
  readonly skipReason: string;
  /** The paths of the underlying disks, for example the members of a RAID. */
  readonly members: readonly string[];
}

/** The minimum size of an install disk. */
const MINIMUM_BYTES = 5_000_000_000n;
/** The end of a partition's name, as in sda2 or nvme0n1p2. */
const PARTITION_SUFFIX = /(?:(?<=\d)p)?\d{1,3}$/;

/**
 * Checks which disks of a machine are usable. The result is sorted by path.
 *
 * @param destroysArrays Whether the installation can free a disk from software RAID arrays.
 */
export function checkDisks(
  devices: readonly BlockDevice[],
  { destroysArrays = false }: { readonly destroysArrays?: boolean } = {},
): readonly CheckedDisk[] {
  const identify = createDiskIdentifier(devices);
  const { membersOf, usersOf } = linkDevices(devices);
  const mayDestroy = destroysArrays && !devices.some(({ systemDisk }) => systemDisk);
  // Talos cannot stop an array on which another device is built.
  const isDestroyable = (device: BlockDevice): boolean =>
    mayDestroy && isRaidArray(pathOfDevice(device)) && usersOf(device).length === 0;
  return devices.map((device): CheckedDisk => {
    const devPath = pathOfDevice(device);
    const users = device.systemDisk ? [] : usersOf(device);
    const lastingUser = users.findLast((user) => !isDestroyable(user));
    const arrays = users.filter(isDestroyable)
      .map((array) => identifyArray(identify(array), membersOf(array).map(identify)));
    return {
      device,
      disk: withArrayContent({ disk: identify(device), arrays }),
      arrays,
      devPath,
      skipReason: membersOf(device).some(({ systemDisk }) => systemDisk)
        ? "it is a volume on the system disk"
        : skipReasonOf(device, devPath, lastingUser && pathOfDevice(lastingUser)),
      members: device.secondaryDisks.map(pathOfName),
    };
  }).sort((a, b) => a.devPath < b.devPath ? -1 : a.devPath > b.devPath ? 1 : 0);
}

/** Finds the disks on which a device is built, and the devices that are built on a disk. */
function linkDevices(
  devices: readonly BlockDevice[],
): Record<"membersOf" | "usersOf", (device: BlockDevice) => BlockDevice[]> {
  const byPath = new Map(devices.map((device) => [pathOfDevice(device), device]));
  const membersOf = ({ secondaryDisks }: BlockDevice): BlockDevice[] => {
    const disks = secondaryDisks.map(pathOfName)
      .flatMap((path) => byPath.get(path) ?? byPath.get(path.replace(PARTITION_SUFFIX, "")) ?? []);
    return [...new Set(disks)];
  };
  const links = devices.flatMap((user) => membersOf(user).map((member) => ({ user, member })));
  const byMember = Map.groupBy(links, ({ member }) => member);
  return { membersOf, usersOf: (disk) => byMember.get(disk)?.map(({ user }) => user) ?? [] };
}

function skipReasonOf(device: BlockDevice, devPath: string, user: string | undefined): string {
  if (devPath === "") return "it has no name";
  if (device.cdrom) return "it is a CD drive";
  if (isVirtualDisk(devPath)) return "it is a virtual disk";
  if (device.readonly) return "it is read-only";
  if (user !== undefined) return `it is a part of "${user}"`;
  if (device.content?.isArrayOfPartitions) return "it is an array of partitions, which cannot boot";
  return device.size < MINIMUM_BYTES ? "it is smaller than 5 GB" : "";
}

/**
 * The physical disks that are large enough, also those that a RAID or LVM uses. USB disks count only
 * if there is no other, because they are often the boot media.
 */
export function physicalDisksOf(disks: readonly CheckedDisk[]): readonly CheckedDisk[] {
  const plain = disks.filter(isPlainDisk);
  const fixed = plain.filter(({ device }) => device.transport !== "usb");
  const besidesMedia = plain.filter(({ device }) => !isBootMedia(device));
  return [fixed, besidesMedia].find(({ length }) => length > 0) ?? plain;
}

/** Whether a machine has no other disk on which Talos could be installed. */
export function isOnlyDisk(disks: readonly CheckedDisk[], path: string): boolean {
  const physical = physicalDisksOf(disks);
  return physical.length === 1 && physical[0]?.devPath === path;
}

/** Whether a disk is attached over a storage network, so that other hosts may use it too. */
export function isSharedLun({ transport, busPath }: BlockDevice): boolean {
  return transport === "fc" || transport === "iscsi" || busPath.includes("nvme-fabrics");
}

/** Whether a machine has a large enough disk of its own, besides USB boot media. */
export function hasLocalDisk(disks: readonly CheckedDisk[]): boolean {
  return disks.filter(isPlainDisk).some(({ device }) =>
    !isBootMedia(device) && !isSharedLun(device)
  );
}

function isBootMedia({ transport, content }: BlockDevice): boolean {
  return transport === "usb" && content?.formats.includes("iso9660") === true;
}

/** Most devices that are built on other disks are not bootable, and may contain data. */
function isPlainDisk({ device, devPath, members }: CheckedDisk): boolean {
  return members.length === 0 && skipReasonOf(device, devPath, undefined) === "";
}
