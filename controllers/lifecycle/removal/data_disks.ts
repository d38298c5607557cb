// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies the data disks that a removal wipes, whose names may change before the reset. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { DataDisk } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { MachineDisk } from "../../../talos/volumes.ts";
import { identifyDisks } from "../../../resources/machine/disks.ts";

type Identity = Pick<DataDisk, "id" | "path" | "serial" | "size">;

/** The data disks among a machine's disks, as a request stores them. */
export function identifyDataDisks(disks: readonly MachineDisk[]): Identity[] {
  const specs = disks.filter(isDataDisk).map(({ spec }) => spec);
  return identifyDisks(specs).map(({ id, path, serial, size }, at) => ({
    id,
    path,
    serial: specs[at]?.wwid || serial,
    size,
  }));
}

/** Whether Talos would wipe a disk in a reset, as a user disk. */
export function isDataDisk({ isSystemDisk, spec }: MachineDisk): boolean {
  return !isSystemDisk && !spec.readonly && !spec.cdrom;
}

/**
 * The present paths of the requested disks. One without an ID or a unique serial number
 * must have kept its name.
 *
 * @throws CodedError `failedPrecondition` if a disk is missing.
 */
export function locateDataDisks(
  wanted: readonly Identity[],
  disks: readonly MachineDisk[],
): string[] {
  const present = identifyDataDisks(disks);
  return wanted.map(({ id, path, serial, size }) => {
    const alike = present.filter((disk) => disk.serial === serial && disk.size === size);
    const found = id !== ""
      ? alike.find((disk) => disk.id === id)
      : serial !== "" && alike.length === 1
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
