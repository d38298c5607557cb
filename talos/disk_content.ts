// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives the content of each disk from Talos's DiscoveredVolumes and BlockDevices.
 *
 * Talos publishes a volume for every disk that it could probe, so a disk without one has unknown
 * content. Its probe reads no MBR: only the kernel's block devices show such partitions.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  type DiskContent,
  DiskContent_Kind as Kind,
  DiskContentSchema,
} from "../proto/gen/batuta/disk_pb.ts";
import type {
  DeviceSpec,
  DiscoveredVolumeSpec as Volume,
} from "../proto/gen/talos/resource/block_pb.ts";

/** The GPT types of an EFI system partition and of a BIOS boot partition. */
const BOOT_TYPES = ["c12a7328-f81f-11d2-ba4b-00a0c93ec93b", "21686148-6449-6e6f-744e-656564454649"];

/** The partition labels of Talos's user volumes, raw volumes and system volumes with data. */
const TALOS_VOLUME = /^(?:[ur]-.+|EPHEMERAL|ETCD)$/;

const MAX_NAMED = 6;

/** Whether {@linkcode diskContentsOf} reads a block device. */
export function describesDiskContent(device: DeviceSpec): boolean {
  return isUnnamedPartition(device) || arrayPathOf(device) !== undefined;
}

function arrayPathOf({ devicePath }: DeviceSpec): string | undefined {
  const name = /\/(md\d+)$/.exec(devicePath)?.[1];
  return name && `/dev/${name}`;
}

/** Whether a block device is a partition that Talos's probe may miss. Only GPT has partition names. */
function isUnnamedPartition({ type, partitionName }: DeviceSpec): boolean {
  return type === "partition" && partitionName === "";
}

/** The contents of the probed disks, by path. */
export function diskContentsOf(
  volumes: readonly Volume[],
  devices: readonly DeviceSpec[],
): ReadonlyMap<string, DiskContent> {
  const probed = Map.groupBy(volumes, ({ parentDevPath }) => parentDevPath);
  const unnamed = Map.groupBy(devices.filter(isUnnamedPartition), ({ parent }) => `/dev/${parent}`);
  const wholeDisks = new Set(probed.get("")?.map(({ devPath }) => devPath));
  const arraysOfPartitions = devices
    .filter(({ secondaries }) => secondaries.some((name) => !wholeDisks.has(`/dev/${name}`)))
    .map(arrayPathOf);
  return new Map(
    probed.get("")?.map((disk) => {
      const partitions = probed.get(disk.devPath) ?? [];
      const count = Math.max(partitions.length, unnamed.get(disk.devPath)?.length ?? 0);
      const kind = kindOf(disk, partitions, count);
      const summary = summaryOf(disk, partitions, count);
      const names = new Set([disk, ...partitions].filter(hasSignature).map(({ name }) => name));
      const formats = [...names].sort();
      const isArrayOfPartitions = arraysOfPartitions.includes(disk.devPath);
      const content = create(DiskContentSchema, { kind, summary, formats, isArrayOfPartitions });
      return [disk.devPath, content];
    }),
  );
}

function kindOf(disk: Volume, partitions: readonly Volume[], count: number): Kind {
  if (disk.name === "iso9660") return Kind.OPERATING_SYSTEM;
  // Firmware boots no file system that fills a whole disk, whatever its label.
  if (hasSignature(disk)) return Kind.DATA;
  if (count === 0) return Kind.EMPTY;
  if (
    partitions.some(({ name, partitionLabel }) =>
      name === "bluestore" || TALOS_VOLUME.test(partitionLabel)
    )
  ) return Kind.DATA;
  // An MBR disk boots without a boot partition.
  return disk.name === "" || partitions.some(isBootVolume) ? Kind.OPERATING_SYSTEM : Kind.DATA;
}

/** A volume's `name` is the type of its content, such as `xfs`, `luks` or `gpt`. */
function hasSignature({ name }: Volume): boolean {
  return name !== "" && name !== "gpt";
}

function isBootVolume({ name, label, partitionLabel, partitionType }: Volume): boolean {
  return name === "vfat" || BOOT_TYPES.includes(partitionType) ||
    /[br]oot/i.test(`${label} ${partitionLabel}`);
}

function summaryOf(disk: Volume, partitions: readonly Volume[], count: number): string {
  if (hasSignature(disk)) return nameOf(disk);
  if (count === 0) return "";
  const sorted = partitions.toSorted((a, b) => Number(a.partitionIndex - b.partitionIndex));
  const names = [...new Set(sorted.map(nameOf))];
  const listed = names.slice(0, MAX_NAMED).join(", ") +
    (names.length > MAX_NAMED ? " and more" : "");
  return `${count} partition${count === 1 ? "" : "s"}${listed && `: ${listed}`}`;
}

function nameOf({ name, label, partitionLabel }: Volume): string {
  const type = name === "bluestore" ? "Ceph bluestore" : name || "unrecognized";
  return label || partitionLabel ? `${type} ${JSON.stringify(label || partitionLabel)}` : type;
}
