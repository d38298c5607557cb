// SPDX-License-Identifier: AGPL-3.0-or-later

/** A machine's installation and its install disk. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { MachineInstallationSpecSchema } from "../../proto/gen/batuta/installation_pb.ts";
import { OF_MACHINE } from "../permissions.ts";
import {
  MachineInstallDiskConfigSpecSchema,
  MachineInstallDiskStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";

/** The progress of a machine's Talos installation; the ID is the machine's UUID. */
export const MachineInstallation = defineResource({
  type: "MachineInstallations.batuta.altlinux.org",
  namespace: "default",
  schema: MachineInstallationSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "System Disk", jsonPath: "{.systemdisk}" }, {
      name: "Failures",
      jsonPath: "{.failures}",
    }, { name: "Error", jsonPath: "{.error}" }],
  },
});

/** Selects the disk on which Talos is installed; the ID is the machine's UUID. */
export const MachineInstallDiskConfig = defineResource({
  type: "MachineInstallDiskConfigs.omni.sidero.dev",
  namespace: "default",
  schema: MachineInstallDiskConfigSpecSchema,
  writer: "clients",
  permissions: OF_MACHINE,
  access: writable(MachineInstallDiskConfigSpecSchema, {
    reader: readBy("config.MachineInstallDiskStatusController"),
    fields: {
      disk: readBy("config.MachineInstallDiskStatusController"),
      diskSelector: readBy("config.MachineInstallDiskStatusController"),
    },
  }),
  display: {
    printColumns: [{ name: "Disk", jsonPath: "{.disk}" }, {
      name: "Disk Selector",
      jsonPath: "{.diskselector}",
    }],
  },
});

/** The selected install disk, and why other disks were rejected; the ID is the machine's UUID. */
export const MachineInstallDiskStatus = defineResource({
  type: "MachineInstallDiskStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineInstallDiskStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Disk", jsonPath: "{.disk}" }, {
      name: "Message",
      jsonPath: "{.message}",
    }],
  },
});
