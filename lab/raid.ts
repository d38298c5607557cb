// SPDX-License-Identifier: AGPL-3.0-or-later

/** The software RAID arrays of an emulated machine. Talos assembles them from 1.14 on. @module */

import { talosMinor } from "../lib/lang/version.ts";
import type { DiskHardware, Hardware } from "./hardware.ts";

const FIRST_WITH_RAID = 14;
const MEMBER_SIGNATURE = "linux_raid_member";

interface Running {
  readonly version: string;
  readonly core: { readonly hardware: Hardware };
}

/** Whether a Talos version assembles and destroys arrays. */
export function supportsRaid(version: string): boolean {
  return talosMinor(version) >= FIRST_WITH_RAID;
}

/** The name of a partition; the first has index 0. */
export function partitionName(disk: string, index: number): string {
  return `${disk}${/\d$/.test(disk) ? "p" : ""}${index + 1}`;
}

/** The disks as the running Talos sees them. An older one recognizes no array member. */
export function visibleDisksOf({ version, core }: Running): readonly DiskHardware[] {
  if (supportsRaid(version)) return core.hardware.disks;
  return core.hardware.disks.filter(({ members }) => members === undefined)
    .map((disk) => withoutSignatures(disk, (_, signature) => signature === MEMBER_SIGNATURE));
}

/** The disks that hold an array's members. Talos reports these, and not the partitions. */
export function memberDisksOf({ core }: Running, { members = [] }: DiskHardware): string[] {
  return members.map((member) =>
    core.hardware.disks.some(({ name }) => name === member)
      ? member
      : member.replace(/(?:(?<=\d)p)?\d+$/, "")
  );
}

/** The assembled array that keeps a disk busy. */
export function findArrayOn(machine: Running, path: string): DiskHardware | undefined {
  return visibleDisksOf(machine)
    .find((array) => memberDisksOf(machine, array).some((name) => `/dev/${name}` === path));
}

/** The hardware after an array is destroyed. The partition tables of its members stay. */
export function withoutArray(hardware: Hardware, array: DiskHardware): Hardware {
  const disks = hardware.disks.filter(({ name }) => name !== array.name)
    .map((disk) => withoutSignatures(disk, (device) => array.members?.includes(device) === true));
  return { ...hardware, disks };
}

function withoutSignatures(
  disk: DiskHardware,
  isErased: (device: string, signature: string) => boolean,
): DiskHardware {
  const { name, content } = disk;
  if (content === undefined || content.kind === "unreadable") return disk;
  if (content.kind === "whole") {
    return isErased(name, content.signature) ? { ...disk, content: undefined } : disk;
  }
  const partitions = content.partitions
    .map((signature, at) => isErased(partitionName(name, at), signature) ? "" : signature);
  return { ...disk, content: { ...content, partitions } };
}
