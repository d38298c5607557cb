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

/** A disk and whether Talos can be installed on it. */
export interface CheckedDisk {
  readonly device: BlockDevice;
  /** The same disk with its ID. */
  readonly disk: InstallDisk;
  readonly devPath: string;
  /** Why Talos cannot be installed on the disk. Empty for a usable disk. */
  readonly skipReason: string;
  /** The paths of the underlying disks, for example the members of a RAID. */
  readonly members: readonly string[];
}

/** The minimum size of an install disk. */
const MINIMUM_BYTES = 5_000_000_000n;

/** Checks which disks of a machine are usable. The result is sorted by path. */
export function checkDisks(devices: readonly BlockDevice[]): readonly CheckedDisk[] {
  const users = new Map<string, string>();
  const paths = new Set(devices.map(pathOfDevice));
  const system = devices.filter(({ systemDisk }) => systemDisk).map(pathOfDevice);
  const volumes = new Set<BlockDevice>();
  for (const device of devices) {
    for (const member of device.secondaryDisks.map(pathOfName)) {
      // A member that is not a disk is a partition, such as sda2 or nvme0n1p2.
      const disk = paths.has(member) ? member : member.replace(/(?:(?<=\d)p)?\d{1,3}$/, "");
      if (system.includes(disk)) volumes.add(device);
      else users.set(disk, pathOfDevice(device));
    }
  }
  const identify = createDiskIdentifier(devices);
  return devices.map((device) => {
    const devPath = pathOfDevice(device);
    return {
      device,
      disk: identify(device),
      devPath,
      skipReason: volumes.has(device)
        ? "it is a volume on the system disk"
        : skipReasonOf(device, devPath, users.get(devPath)),
      members: device.secondaryDisks.map(pathOfName),
    };
  }).sort((a, b) => a.devPath < b.devPath ? -1 : a.devPath > b.devPath ? 1 : 0);
}

function skipReasonOf(device: BlockDevice, devPath: string, user: string | undefined): string {
  if (devPath === "") return "it has no name";
  if (device.cdrom) return "it is a CD drive";
  if (isVirtualDisk(devPath)) return "it is a virtual disk";
  if (device.readonly) return "it is read-only";
  if (user !== undefined) return `it is a part of "${user}"`;
  return device.size < MINIMUM_BYTES ? "it is smaller than 5 GB" : "";
}

/**
 * The physical disks that are large enough, also those that a RAID or LVM uses. USB disks count only
 * if there is no other, because they are often the boot media.
 */
export function physicalDisksOf(disks: readonly CheckedDisk[]): readonly CheckedDisk[] {
  const plain = disks.filter(isPlainDisk);
  const fixed = plain.filter(({ device }) => device.transport !== "usb");
  return fixed.length > 0 ? fixed : plain;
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
  return disks.filter(isPlainDisk).some(({ device }) => {
    const isBootMedia = device.transport === "usb" && device.content?.formats.includes("iso9660");
    return !isBootMedia && !isSharedLun(device);
  });
}

/** Most devices that are built on other disks are not bootable, and may contain data. */
function isPlainDisk({ device, devPath, members }: CheckedDisk): boolean {
  return members.length === 0 && skipReasonOf(device, devPath, undefined) === "";
}
