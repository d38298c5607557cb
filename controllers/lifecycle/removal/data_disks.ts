// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies the data disks that a removal wipes, whose names may change before the reset. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { DataDisk } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { MachineDisk } from "../../../talos/volumes.ts";

type Identity = Pick<DataDisk, "path" | "serial" | "size">;

/** What a request stores about a disk. */
export function identifyDisk({ spec }: MachineDisk): Identity {
  return { path: spec.devPath, serial: spec.wwid || spec.serial, size: spec.size };
}

/** Whether Talos would wipe a disk in a reset, as a user disk. */
export function isDataDisk({ isSystemDisk, spec }: MachineDisk): boolean {
  return !isSystemDisk && !spec.readonly && !spec.cdrom;
}

/**
 * The present paths of the requested disks. One without a unique serial number must have kept its name.
 *
 * @throws CodedError `failedPrecondition` if a disk is missing.
 */
export function locateDataDisks(
  wanted: readonly Identity[],
  disks: readonly MachineDisk[],
): string[] {
  const present = disks.filter(isDataDisk).map(identifyDisk);
  return wanted.map(({ path, serial, size }) => {
    const alike = present.filter((disk) => disk.serial === serial && disk.size === size);
    const found = serial !== "" && alike.length === 1
      ? alike[0]
      : alike.find((disk) => disk.path === path);
    if (found !== undefined) return found.path;
    throw new CodedError(
      "failedPrecondition",
      `the data disk that was ${path} when its wipe was requested is missing; to remove the machine ` +
        "without wiping data disks, delete its DisruptionRequest",
    );
  });
}
