// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Verifies the install disk against the machine's current disks just before it is overwritten.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { MachineStatusSpec_HardwareStatus_BlockDeviceSchema } from "../../../proto/gen/omni/specs_pb.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { blockDevice } from "../../machines/inventory/inventory.ts";
import { checkDisks, chooseInstallDisk } from "./install_disk.ts";
import { chosenBy, type DiskSelections } from "./install_disk_selection.ts";

/**
 * Repeats the disk selection, because device names can change at boot and users can change the
 * selection.
 *
 * @throws CodedError `unavailable` when the result is another disk.
 */
export async function confirmInstallDisk(
  talos: Pick<TalosApi, "readDisks">,
  target: TalosTarget,
  requested: DiskSelections,
  disk: string,
  signal: AbortSignal,
): Promise<void> {
  const disks = await talos.readDisks(target, { signal, withPartitions: true });
  // The selection does not matter if Talos is already installed.
  if (disks.some(({ isSystemDisk }) => isSystemDisk)) return;
  const devices = disks.map(({ name, spec, content }) =>
    create(MachineStatusSpec_HardwareStatus_BlockDeviceSchema, {
      ...blockDevice(name, spec),
      content,
    })
  );
  const chosen = chosenBy(requested);
  const choice = "conflict" in chosen
    ? { disk: "", message: chosen.conflict }
    : chooseInstallDisk(checkDisks(devices), chosen.wanted);
  if (choice.disk === disk) return;
  throw new CodedError(
    "unavailable",
    `Cannot install on "${disk}": the disk selection has changed to ` +
      (choice.disk === "" ? `none, because ${choice.message}` : `"${choice.disk}"`),
  );
}
