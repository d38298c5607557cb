// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies and describes the disks of a machine, for the server and its clients. @module */

import { create } from "@bufbuild/protobuf";
import {
  type DiskContent,
  DiskContent_Kind as Kind,
  type InstallDisk,
  InstallDiskSchema,
} from "../../proto/gen/batuta/disk_pb.ts";
import type { MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice } from "../../proto/gen/omni/specs_pb.ts";

/** The fields that identify and describe a disk. */
export type ReportedDisk =
  & Pick<BlockDevice, "devPath" | "model" | "size" | "serial" | "wwid" | "busPath">
  & Partial<Pick<BlockDevice, "linuxName" | "name" | "content">>;

/** Some machines report only the name of a disk. */
export function pathOfDevice({ devPath, linuxName, name = "" }: ReportedDisk): string {
  return pathOfName(devPath || linuxName || name);
}

/** Turns `sda` into `/dev/sda`. */
export function pathOfName(name: string): string {
  return name === "" || name.startsWith("/") ? name : `/dev/${name}`;
}

/**
 * Gives each disk of a machine an ID: its size, and the first of its WWID or serial number, its bus
 * path and its device path that no other disk of that size has. Virtual disks often have no serial
 * number, and USB enclosures repeat theirs.
 */
export function identifyDisks(devices: readonly ReportedDisk[]): InstallDisk[] {
  return devices.map(createDiskIdentifier(devices));
}

/** Creates a function that identifies one of these disks, as {@linkcode identifyDisks} does. */
export function createDiskIdentifier(
  devices: readonly ReportedDisk[],
): (device: ReportedDisk) => InstallDisk {
  const keysOf = ({ size, wwid, serial, busPath }: ReportedDisk): string[] => [
    ...wwid || serial ? [`${size}:${wwid || serial}`] : [],
    ...busPath ? [`${size}:${wwid || serial}:${busPath}`] : [],
  ];
  const uses = Map.groupBy(devices.flatMap(keysOf), (key) => key);
  return (device) => {
    const { model, size, serial, wwid, content } = device;
    const path = pathOfDevice(device);
    const id = keysOf(device).find((key) => uses.get(key)?.length === 1) ??
      `${size}:${wwid || serial}:${path}`;
    return create(InstallDiskSchema, { id, path, model, size, serial: serial || wwid, content });
  };
}

/** Whether Talos has read a disk and recognized nothing. It is blank, or has a format such as NTFS. */
export function hasNoKnownFormat({ content }: Pick<InstallDisk, "content">): boolean {
  return content?.kind === Kind.EMPTY;
}

/** Whether a disk has a layout from which the firmware may boot. */
export function hasOperatingSystem({ content }: Pick<InstallDisk, "content">): boolean {
  return content?.kind === Kind.OPERATING_SYSTEM;
}

/** Such as "no known format" or "Ceph bluestore". */
export function describeContent(content: DiskContent | undefined): string {
  if (content === undefined) return "unknown content";
  if (content.kind === Kind.EMPTY) return "no known format";
  return content.kind === Kind.DATA ? content.summary : `an operating system on ${content.summary}`;
}

/** Such as "/dev/sda (Samsung PM893, 960 GB, no known format)". */
export function describeDisk(
  { path, model, size, content }: Pick<InstallDisk, "path" | "model" | "size" | "content">,
): string {
  const parts = [model.trim(), formatDiskSize(size), describeContent(content)];
  return `${path} (${parts.filter(Boolean).join(", ")})`;
}

/** Warns of the other disks that have an operating system. Talos does not change the boot order. */
export function describeBootableDisks(
  installDisk: InstallDisk,
  disks: readonly InstallDisk[],
): { readonly message: string; readonly advice: string } | undefined {
  const names = disks.filter((disk) => disk.id !== installDisk.id && hasOperatingSystem(disk))
    .map(describeDisk);
  if (names.length === 0) return undefined;
  return {
    message: `after a power cycle, the machine may boot from ${
      names.join(" or ")
    } instead of Talos`,
    advice: `put ${installDisk.path} first in the firmware's boot order`,
  };
}

/** Disks are sold in decimal units, and `talosctl` lists them so. */
export function formatDiskSize(bytes: bigint): string {
  return `${Math.round(Number(bytes) / 1e9)} GB`;
}
