// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the disks from the machine itself, for the check right before an installation. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import type { InstallDisk } from "../../../proto/gen/batuta/disk_pb.ts";
import {
  type MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice,
  MachineStatusSpec_HardwareStatus_BlockDeviceSchema as BlockDeviceSchema,
} from "../../../proto/gen/omni/specs_pb.ts";
import {
  describeContent,
  describeDisk,
  hasNoKnownFormat,
  identifyDisks,
} from "../../../resources/machine/disks.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { blockDevice, isVirtualDisk } from "../../machines/inventory/inventory.ts";

/** The disks with their contents; `undefined` if one is a system disk, because Talos then takes no other. */
export async function readInstallableDisks(
  talos: Pick<TalosApi, "readDisks">,
  target: TalosTarget,
  signal: AbortSignal,
): Promise<BlockDevice[] | undefined> {
  const disks = await talos.readDisks(target, { signal, withPartitions: true });
  if (disks.some(({ isSystemDisk }) => isSystemDisk)) return undefined;
  return disks.filter(({ spec }) => !isVirtualDisk(spec.devPath))
    .map(({ name, spec, content }) =>
      create(BlockDeviceSchema, { ...blockDevice(name, spec), content })
    );
}

/** @throws CodedError `notFound` if the path names another disk now, or the disk has other data. */
export function requireSameDisk(wanted: InstallDisk, devices: readonly BlockDevice[]): void {
  const found = identifyDisks(devices).find(({ id, path }) =>
    id === wanted.id && path === wanted.path
  );
  if (
    found &&
    (hasNoKnownFormat(found) || describeContent(found.content) === describeContent(wanted.content))
  ) return;
  const change = found ? `now has ${describeContent(found.content)}` : "is no longer at that path";
  throw new CodedError("notFound", `Cannot install on ${describeDisk(wanted)}: the disk ${change}`);
}
