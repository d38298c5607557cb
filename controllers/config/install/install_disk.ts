// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the install disk of a machine. An installation overwrites the disk, so an ambiguous
 * selection is an error.
 *
 * Users select by path, by symlink, or by a CEL expression, whose first match by path is used. The
 * default is the smallest empty disk that is large enough, or a machine's only disk unless it holds
 * data other than an operating system. USB disks count only if there is no other, because they are
 * often the boot media.
 *
 * @module
 */

import type { MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice } from "../../../proto/gen/omni/specs_pb.ts";
import { isVirtualDisk } from "../../machines/inventory/inventory.ts";
import { compileDiskSelector } from "./disk_selector.ts";
import {
  describeDisk,
  isEmptyDisk,
  pathOfDevice,
  pathOfName,
} from "../../../resources/machine/disks.ts";
import { DiskContent_Kind as Kind } from "../../../proto/gen/batuta/disk_pb.ts";
import { type DiskUse, findReservedDisks } from "./configured_disks.ts";

/** The user's selection: a path or an expression. The other field is empty. */
export interface WantedDisk {
  readonly disk: string;
  readonly diskSelector: string;
}

/** The selected disk, or why no disk was selected. */
export interface SelectedDisk {
  /** Empty if no disk was selected. */
  readonly disk: string;
  /** Why no disk was selected, or a note if the result differs from the user's selection. */
  readonly message: string;
}

/** A disk and whether Talos can be installed on it. */
export interface CheckedDisk {
  readonly device: BlockDevice;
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
  return devices.map((device) => {
    const devPath = pathOfDevice(device);
    return {
      device,
      devPath,
      skipReason: volumes.has(device)
        ? "it is a volume on the system disk"
        : skipReasonOf(device, devPath, users.get(devPath)),
      members: device.secondaryDisks.map(pathOfName),
    };
  }).sort((a, b) => a.devPath < b.devPath ? -1 : a.devPath > b.devPath ? 1 : 0);
}

/** Selects the install disk among the checked disks. */
export function chooseInstallDisk(
  disks: readonly CheckedDisk[],
  wanted: WantedDisk | undefined,
  uses: readonly DiskUse[] = [],
): SelectedDisk {
  if (disks.length === 0) return none("the machine has not reported any disk yet");
  const system = disks.find(({ device, devPath }) => device.systemDisk && devPath !== "");
  const choice = wanted === undefined
    ? system === undefined ? automatic(disks, uses) : { disk: system.devPath, message: "" }
    : wanted.diskSelector === ""
    ? byName(wanted.disk, disks)
    : bySelector(wanted.diskSelector, disks);
  // An existing installation is not moved.
  return system === undefined || system.devPath === choice.disk ? choice : {
    disk: system.devPath,
    message:
      `Talos is already installed on "${system.devPath}": a new install disk selection applies after that ` +
      "disk is wiped",
  };
}

function none(message: string): SelectedDisk {
  return { disk: "", message };
}

function skipReasonOf(device: BlockDevice, devPath: string, user: string | undefined): string {
  if (devPath === "") return "it has no name";
  if (device.cdrom) return "it is a CD drive";
  if (isVirtualDisk(devPath)) return "it is a virtual disk";
  if (device.readonly) return "it is read-only";
  if (user !== undefined) return `it is a part of "${user}"`;
  return device.size < MINIMUM_BYTES ? "it is smaller than 5 GB" : "";
}

/** The physical disks that are large enough, also those that a RAID or LVM uses. */
export function physicalDisksOf(disks: readonly CheckedDisk[]): readonly CheckedDisk[] {
  // Most devices that are built on other disks are not bootable, and may contain data.
  const plain = disks.filter(({ device, devPath, members }) =>
    members.length === 0 && skipReasonOf(device, devPath, undefined) === ""
  );
  const fixed = plain.filter(({ device }) => device.transport !== "usb");
  return fixed.length > 0 ? fixed : plain;
}

/** Whether a machine has no other disk on which Talos could be installed. */
export function isOnlyDisk(disks: readonly CheckedDisk[], path: string): boolean {
  const physical = physicalDisksOf(disks);
  return physical.length === 1 && physical[0]?.devPath === path;
}

/** Whether its content allows the server to choose a disk. */
export function allowsAutomaticChoice(
  disk: Pick<BlockDevice, "content">,
  isOnly: boolean,
): boolean {
  return isEmptyDisk(disk) || isOnly && disk.content?.kind !== Kind.DATA;
}

function automatic(disks: readonly CheckedDisk[], uses: readonly DiskUse[]): SelectedDisk {
  const physical = physicalDisksOf(disks);
  const candidates = physical.filter(({ skipReason }) => skipReason === "")
    .map(({ device, devPath }) => ({ ...device, devPath }));
  const reserved = findReservedDisks(uses, candidates);
  const [first] = candidates
    .filter((disk) =>
      !reserved.has(disk.devPath) && allowsAutomaticChoice(disk, physical.length === 1)
    )
    .sort((a, b) => Number(a.size - b.size));
  if (first !== undefined) return { disk: first.devPath, message: "" };
  if (candidates.length > 0) {
    const listed = candidates.map(({ devPath: path, ...disk }) =>
      describeDisk({ ...disk, path }) +
      (reserved.has(path) ? `, used by ${reserved.get(path)}` : "")
    );
    return none(`no disk is empty and unused: ${listed.join("; ")}; select the install disk`);
  }
  const [built] = disks.filter(({ skipReason }) => skipReason === "");
  return none(
    built === undefined
      ? `the machine has no disk that can be used: ${reasonsOf(disks)}`
      : `the machine has no plain disk that can be used, and "${built.devPath}" is built on ` +
        `${built.members.join(", ")}: it must be chosen by name`,
  );
}

function reasonsOf(disks: readonly CheckedDisk[]): string {
  return disks.map(({ devPath, device, skipReason }) =>
    `"${devPath || device.model || "?"}": ${skipReason}`
  ).join("; ");
}

function bySelector(expression: string, disks: readonly CheckedDisk[]): SelectedDisk {
  const select = compileDiskSelector(expression);
  const selected: CheckedDisk[] = [];
  for (const disk of disks) {
    const selection = select({ ...disk.device, devPath: disk.devPath });
    if ("error" in selection) {
      return none(`disk selector "${expression}" cannot be used: ${selection.error}`);
    }
    if (selection.isSelected) selected.push(disk);
  }
  if (selected.length === 0) return none(`disk selector "${expression}" selects no disk`);
  const first = selected.find(({ skipReason }) => skipReason === "");
  return first === undefined
    ? none(
      `disk selector "${expression}" selects no disk that can be used: ${reasonsOf(selected)}`,
    )
    : { disk: first.devPath, message: "" };
}

function byName(name: string, disks: readonly CheckedDisk[]): SelectedDisk {
  const found = disks.filter(({ devPath }) => devPath === name);
  const named = found.length > 0
    ? found
    : disks.filter(({ device }) => device.symlinks.includes(name));
  const [disk] = named;
  if (disk === undefined) return none(`the machine has no disk "${name}"`);
  if (named.length > 1) {
    const paths = named.map(({ devPath }) => devPath).join(", ");
    return none(`"${name}" is the name of several disks: ${paths}`);
  }
  return disk.skipReason === ""
    ? { disk: disk.devPath, message: "" }
    : none(`disk "${name}" cannot be used: ${disk.skipReason}`);
}
