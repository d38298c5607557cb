// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the content of every disk as Talos discovers it, and erases it. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import {
  DeviceSpecSchema,
  DiscoveredVolumeSpecSchema as Volume,
} from "../../proto/gen/talos/resource/block_pb.ts";
import type { Boot } from "../boot/boot.ts";
import { systemDiskPath } from "../disk.ts";
import type { DiskHardware } from "../hardware.ts";
import { findArrayOn, partitionName, visibleDisksOf, withoutArray } from "../raid.ts";
import { CodedError } from "../../lib/base/errors.ts";

const VOLUMES = "DiscoveredVolumes.block.talos.dev";
const DEVICES = "BlockDevices.block.talos.dev";

function partitionsOf({ name, content }: DiskHardware): { id: string; signature: string }[] {
  return (content && "partitions" in content ? content.partitions : [])
    .map((signature, at) => ({ id: partitionName(name, at), signature }));
}

/** Talos has no volume for a disk that it cannot read, nor for the partitions of an MBR. */
export function publishDiskContents(boot: Boot): void {
  const { core, resources } = boot;
  const putVolume = (id: string, spec: MessageInitShape<typeof Volume>) =>
    resources.put(VOLUMES, id, Volume, { ...create(Volume, spec), devPath: `/dev/${id}` });
  for (const disk of visibleDisksOf(boot)) {
    const { name: parent, content, members } = disk;
    if (members !== undefined) {
      const devicePath = `/sys/devices/virtual/block/${parent}`;
      const array = create(DeviceSpecSchema, {
        type: "disk",
        devicePath,
        secondaries: [...members],
      });
      resources.put(DEVICES, parent, DeviceSpecSchema, array);
    }
    if (content?.kind === "unreadable") continue;
    const parentDevPath = `/dev/${parent}`;
    const isGpt = content?.kind === "gpt" || systemDiskPath(core.disk) === parentDevPath;
    const name = content?.kind === "whole" ? content.signature : isGpt ? "gpt" : "";
    putVolume(parent, { type: "disk", name, size: BigInt(disk.sizeBytes) });
    for (const [at, { id, signature }] of partitionsOf(disk).entries()) {
      const partition = { type: "partition", parent };
      resources.put(DEVICES, id, DeviceSpecSchema, create(DeviceSpecSchema, partition));
      if (!isGpt) continue;
      putVolume(id, {
        ...partition,
        parentDevPath,
        name: signature,
        partitionIndex: BigInt(at + 1),
      });
    }
  }
}

/** Deletes the foreign content of a disk, as a new partition table or a wipe does. */
export function eraseDisk(boot: Boot, path: string): void {
  if (findArrayOn(boot, path)) throw new CodedError("unknown", `${path}: device or resource busy`);
  const { hardware } = boot.core;
  const disk = hardware.disks.find(({ name }) => `/dev/${name}` === path);
  if (disk?.content === undefined) return;
  for (const { id } of partitionsOf(disk)) {
    for (const type of [VOLUMES, DEVICES]) boot.resources.remove(type, id);
  }
  const disks = hardware.disks.map((each) =>
    each === disk ? { ...disk, content: undefined } : each
  );
  boot.core.hardware = { ...hardware, disks };
  publishDiskContents(boot);
}

/** Stops an array, and wipes its members. */
export function destroyArray(boot: Boot, array: DiskHardware): void {
  for (const id of [array.name, ...partitionsOf(array).map(({ id }) => id)]) {
    for (const type of [VOLUMES, DEVICES, "Disks.block.talos.dev"]) boot.resources.remove(type, id);
  }
  boot.core.hardware = withoutArray(boot.core.hardware, array);
  publishDiskContents(boot);
}
