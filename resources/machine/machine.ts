// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine, its labels and its status. @module */

import { defineResource, type SpecOf } from "../../lib/cosi/resource.ts";
import {
  MachineClassSpecSchema,
  MachineLabelsSpecSchema,
  MachineSpecSchema,
  MachineStatusSnapshotSpecSchema,
  type MachineStatusSpec_HardwareStatus_BlockDevice,
  MachineStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE, OF_SERVER } from "../permissions.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";

/** A machine that joined; the ID is its UUID. */
export const Machine = defineResource({
  type: "Machines.omni.sidero.dev",
  namespace: "default",
  schema: MachineSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Address", jsonPath: "{.managementaddress}" }, {
      name: "Connected",
      jsonPath: "{.connected}",
    }],
  },
});

/** User-defined labels of a machine; the ID is the machine's UUID. */
export const MachineLabel = defineResource({
  type: "MachineLabels.omni.sidero.dev",
  namespace: "default",
  schema: MachineLabelsSpecSchema,
  writer: "clients",
  permissions: OF_MACHINE,
  access: writable(MachineLabelsSpecSchema, {
    reader: readBy("machine.MachineStatusController"),
    fields: {},
  }),
});

/** Selects machines by label, or requests them from a provider. */
export const MachineClass = defineResource({
  type: "MachineClasses.omni.sidero.dev",
  namespace: "default",
  schema: MachineClassSpecSchema,
  writer: "clients",
  permissions: OF_SERVER,
  access: writable(MachineClassSpecSchema, {
    reader: readBy("cluster.MachineSetNodeController"),
    fields: {
      matchLabels: readBy("cluster.MachineSetNodeController"),
      autoProvision: readBy("provider.MachineRequestSetController"),
    },
  }),
});

/** The inventory and the state of a machine; the ID is its UUID. */
export const MachineStatus = defineResource({
  type: "MachineStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/** The status event that a machine sent last; the ID is the machine's UUID. */
export const MachineStatusSnapshot = defineResource({
  type: "MachineStatusSnapshots.omni.sidero.dev",
  namespace: "default",
  schema: MachineStatusSnapshotSpecSchema,
  writer: "server/sessions/reports.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/** False for a CD drive, and for a device on top of other disks, such as an encrypted volume. */
export function isPhysicalDisk(
  { cdrom, secondaryDisks }: {
    readonly cdrom: boolean;
    readonly secondaryDisks: readonly string[];
  },
): boolean {
  return !cdrom && secondaryDisks.length === 0;
}

/** The disks that can hold Talos or data. */
export function disksOf(
  { hardware }: SpecOf<typeof MachineStatus>,
): MachineStatusSpec_HardwareStatus_BlockDevice[] {
  return hardware?.blockdevices.filter((disk) => !disk.readonly && isPhysicalDisk(disk)) ?? [];
}
