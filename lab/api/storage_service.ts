// SPDX-License-Identifier: AGPL-3.0-or-later

/** The calls of the Talos API that list and wipe disks. @module */

import { CodedError } from "../../lib/base/errors.ts";
import {
  type BlockDeviceWipeDescriptor,
  BlockDeviceWipeDescriptor_Method as Method,
  Disk_DiskType,
  StorageService,
} from "../../proto/gen/talos/storage_pb.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import { rolesOfCall } from "./access.ts";
import { type Boot, isConfigured } from "../boot/boot.ts";
import { PARTITION_LABELS, type PartitionLabel, systemDiskPath, wipePartitions } from "../disk.ts";
import { findArrayOn, visibleDisksOf } from "../raid.ts";
import { countCall } from "../machine_core.ts";
import { publishSystemDisk } from "../resources/volumes.ts";
import { eraseDisk } from "../resources/disk_contents.ts";

/** Serves `storage.StorageService`. */
export function storageService(boot: Boot, roles: ReadonlySet<string>): Service {
  return implementService(StorageService, {
    blockDeviceWipe: ({ devices }, call) => {
      if (isConfigured(boot) && !rolesOfCall(roles, call).has("os:admin")) {
        throw new CodedError("permissionDenied", "not authorized");
      }
      // Talos validates all devices before it wipes any.
      wipePartitions(boot.core.disk, devices.flatMap((device) => partitionsToWipe(boot, device)));
      publishSystemDisk(boot);
      for (const { device, method } of devices) {
        eraseDisk(boot, `/dev/${device}`);
        countCall(
          boot.core,
          `BlockDeviceWipe ${device}${method === Method.ZEROES ? " ZEROES" : ""}`,
        );
      }
      return { messages: [{}] };
    },
    disks: () => ({
      messages: [{
        disks: visibleDisksOf(boot).map((disk) => ({
          size: BigInt(disk.sizeBytes),
          deviceName: `/dev/${disk.name}`,
          model: disk.model ?? "",
          serial: disk.serial ?? "",
          type: Disk_DiskType.SSD,
          systemDisk: systemDiskPath(boot.core.disk) === `/dev/${disk.name}`,
          readonly: disk.readonly ?? false,
          busPath: "/pci0000:00/0000:00:05.0/virtio2/",
          subsystem: "/sys/class/block",
        })),
      }],
    }),
  });
}

/** The system partitions on a device that may be wiped. A device is named without `/dev/`. */
function partitionsToWipe(
  boot: Boot,
  { device, skipVolumeCheck }: BlockDeviceWipeDescriptor,
): readonly PartitionLabel[] {
  const path = `/dev/${device}`;
  const system = systemDiskPath(boot.core.disk);
  const labels = PARTITION_LABELS.filter((_, index) =>
    path === system || path === `${system}${index + 1}`
  );
  const disk = visibleDisksOf(boot).find(({ name }) => name === device);
  if (disk === undefined && labels.length === 0) {
    throw new CodedError("notFound", `blockdevice "${device}" not found`);
  }
  if (disk?.readonly) {
    throw new CodedError("failedPrecondition", `blockdevice "${device}" is read-only`);
  }
  const array = findArrayOn(boot, path);
  if (array !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `blockdevice "${device}" is in use by disk "${array.name}"`,
    );
  }
  if (labels.length > 0 && !skipVolumeCheck) {
    throw new CodedError(
      "failedPrecondition",
      `blockdevice "${device}" is in use by volume "${labels.at(-1)}"`,
    );
  }
  return labels;
}
