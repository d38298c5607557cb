// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The resources that describe the system disk and its partitions.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import {
  DiscoveredVolumeSpecSchema,
  SystemDiskSpecSchema,
  VolumeStatusSpecSchema,
} from "../../proto/gen/talos/resource/block_pb.ts";
import {
  BlockEncryptionProviderType as Provider,
  BlockFilesystemType as Filesystem,
  BlockVolumePhase as Phase,
  BlockVolumeType as VolumeType,
} from "../../proto/gen/talos/resource/enums_pb.ts";
import { type Boot, isConfigured } from "../boot/boot.ts";
import {
  PARTITION_LABELS,
  type PartitionLabel,
  SEPARATE_VOLUMES,
  type SeparateVolume,
  systemDiskPath,
} from "../disk.ts";
import { isTree } from "../machine_config.ts";
import { isRecentTalos } from "../versions.ts";
import { publishDiskContents } from "./disk_contents.ts";

/** Sizes of partitions in bytes; EPHEMERAL takes the rest of the disk. */
const SIZES: Readonly<Partial<Record<PartitionLabel, bigint>>> = {
  EFI: 2_202_009_600n,
  BIOS: 1_048_576n,
  BOOT: 1_048_576_000n,
  META: 1_048_576n,
  STATE: 104_857_600n,
};

const FILESYSTEMS: Readonly<Partial<Record<PartitionLabel, Filesystem>>> = {
  EFI: Filesystem.FILESYSTEM_TYPE_VFAT,
  BOOT: Filesystem.FILESYSTEM_TYPE_XFS,
  STATE: Filesystem.FILESYSTEM_TYPE_XFS,
  EPHEMERAL: Filesystem.FILESYSTEM_TYPE_XFS,
};

/** The volumes that are reported as missing when Talos is not installed. */
const EXPECTED: readonly PartitionLabel[] = ["META", "STATE", "EPHEMERAL"];

/** Whether a machine reports the volumes that can be separated from EPHEMERAL. */
export function hasVolumes(boot: Boot): boolean {
  return isRecentTalos(boot.version) && isConfigured(boot);
}

/** Creates separate partitions for the volumes that the first configuration provisions. */
export function provisionVolumes(boot: Boot): void {
  const { disk } = boot.core;
  if (!hasVolumes(boot) || disk.installation === undefined) return;
  disk.separateVolumes ??= SEPARATE_VOLUMES.filter((volume) =>
    boot.config?.documents.some(({ kind, value }) =>
      kind === "VolumeConfig" && value.name === volume && isTree(value.provisioning)
    )
  );
  publishSystemDisk(boot);
}

/** Publishes the system disk and the status of its partitions. */
export function publishSystemDisk(boot: Boot): void {
  const path = systemDiskPath(boot.core.disk);
  boot.hasSeenMeta ||= path !== undefined;
  if (path === undefined) {
    boot.resources.remove("SystemDisks.block.talos.dev", "system-disk");
    for (const { name } of boot.core.hardware.disks.filter(({ content }) => !content)) {
      for (const index of PARTITION_LABELS.keys()) {
        boot.resources.remove("DiscoveredVolumes.block.talos.dev", `${name}${index + 1}`);
      }
    }
  } else {
    boot.resources.put(
      "SystemDisks.block.talos.dev",
      "system-disk",
      SystemDiskSpecSchema,
      create(SystemDiskSpecSchema, {
        diskId: path.replace("/dev/", ""),
        devPath: path,
      }),
    );
  }
  publishDiskContents(boot);
  for (const [index, label] of PARTITION_LABELS.entries()) {
    publishVolume(boot, label, path && `${path}${index + 1}`);
    if (path !== undefined) publishContent(boot, label, path, index + 1);
  }
  if (!hasVolumes(boot)) return;
  for (const [index, volume] of SEPARATE_VOLUMES.entries()) {
    const isSeparate = boot.core.disk.separateVolumes?.includes(volume) === true;
    if (isSeparate) publishVolume(boot, volume, `${path}${index + 7}`);
    else publishDirectory(boot, volume);
  }
}

/** Publishes the content of a formatted volume. */
function publishContent(boot: Boot, label: PartitionLabel, disk: string, index: number): void {
  const content = boot.core.disk.volumes?.[label];
  if (content === undefined) return;
  boot.resources.put(
    "DiscoveredVolumes.block.talos.dev",
    `${disk.replace("/dev/", "")}${index}`,
    DiscoveredVolumeSpecSchema,
    create(DiscoveredVolumeSpecSchema, {
      type: "partition",
      name: content === "xfs" ? "xfs" : "luks",
      partitionLabel: label,
      devPath: `${disk}${index}`,
      parentDevPath: disk,
    }),
  );
}

function publishVolume(boot: Boot, label: PartitionLabel, location: string | undefined): void {
  const type = "VolumeStatuses.block.talos.dev";
  if (location === undefined && !EXPECTED.includes(label)) {
    return boot.resources.remove(type, label);
  }
  boot.resources.put(
    type,
    label,
    VolumeStatusSpecSchema,
    create(VolumeStatusSpecSchema, {
      type: VolumeType.VOLUME_TYPE_PARTITION,
      ...(location === undefined ? { phase: Phase.VOLUME_PHASE_MISSING } : {
        phase: Phase.VOLUME_PHASE_READY,
        location,
        parentLocation: location.replace(/\d+$/, ""),
        filesystem: FILESYSTEMS[label] ?? Filesystem.FILESYSTEM_TYPE_NONE,
        size: SIZES[label] ?? ephemeralSize(boot),
        ...boot.unlocked.has(label) &&
          { ...boot.unlocked.get(label), encryptionProvider: Provider.ENCRYPTION_PROVIDER_LUKS2 },
      }),
    }),
  );
}

/** Publishes a volume that is a directory instead of a partition. */
function publishDirectory(boot: Boot, volume: SeparateVolume): void {
  boot.resources.put(
    "VolumeStatuses.block.talos.dev",
    volume,
    VolumeStatusSpecSchema,
    create(VolumeStatusSpecSchema, {
      type: VolumeType.VOLUME_TYPE_DIRECTORY,
      phase: Phase.VOLUME_PHASE_READY,
    }),
  );
}

function ephemeralSize({ core }: Boot): bigint {
  const disk = core.hardware.disks.find(({ name }) => systemDiskPath(core.disk) === `/dev/${name}`);
  const taken = Object.values(SIZES).reduce((sum, size) => sum + size, 0n);
  return BigInt(disk?.sizeBytes ?? 0) - taken;
}
