// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects disks by an expression in CEL, with the environment that Talos's own disk selectors have.
 *
 * @module
 */

import { create, createRegistry } from "@bufbuild/protobuf";
import { createCelCompiler } from "../../../lib/lang/cel/evaluate.ts";
import type { MachineStatusSpec_HardwareStatus_BlockDevice as BlockDevice } from "../../../proto/gen/omni/specs_pb.ts";
import {
  DiscoveredVolumeSpecSchema,
  DiskSpecSchema,
} from "../../../proto/gen/talos/resource/block_pb.ts";
import { CEL_ENVIRONMENTS } from "../../../talos/config/validate/cel_environments.ts";

/** Whether a disk matches, or why the expression cannot be evaluated. */
export type Selection = { readonly isSelected: boolean } | { readonly error: string };

const compile = createCelCompiler(
  CEL_ENVIRONMENTS.disk,
  createRegistry(DiskSpecSchema, DiscoveredVolumeSpecSchema),
);

/** Compiles an expression. The returned function never throws. */
export function compileDiskSelector(expression: string): (device: BlockDevice) => Selection {
  const evaluate = compile(expression);
  return (device) => {
    // The selectors of RAID and LVM members also see the disk as a volume, which has no ID yet.
    const { devPath, size, systemDisk: system_disk } = device;
    const volume = create(DiscoveredVolumeSpecSchema, { type: "disk", devPath, size });
    const outcome = evaluate({ disk: diskOf(device), volume, volume_id: "", system_disk });
    if ("error" in outcome) return outcome;
    return typeof outcome.value === "boolean"
      ? { isSelected: outcome.value }
      : { error: "the result must be true or false" };
  };
}

/** Converts a disk to the Talos Disk resource, so that expressions see exactly its fields. */
function diskOf(device: BlockDevice) {
  const { devPath, size, ioSize, sectorSize, readonly, model, serial, modalias, wwid, uuid } =
    device;
  const { busPath, subSystem, transport, rotational, cdrom, prettySize, secondaryDisks } = device;
  const { symlinks, firmwareVersion } = device;
  return create(DiskSpecSchema, {
    ...{ devPath, size, ioSize, sectorSize, readonly, model, serial, modalias, wwid, uuid },
    ...{ busPath, subSystem, transport, rotational, cdrom, prettySize, secondaryDisks },
    ...{ symlinks, firmwareVersion },
  });
}
