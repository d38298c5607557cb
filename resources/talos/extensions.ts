// SPDX-License-Identifier: AGPL-3.0-or-later

/** The system extensions of machines, and the resulting schematic. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ExtensionsConfigurationSpecSchema,
  MachineExtensionsSpecSchema,
  MachineExtensionsStatusSpecSchema,
  SchematicConfigurationSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { IN_CLUSTER, OF_MACHINE } from "../permissions.ts";

/** The desired system extensions of a cluster, a machine set or a machine. */
export const ExtensionsConfiguration = defineResource({
  type: "ExtensionsConfigurations.omni.sidero.dev",
  namespace: "default",
  schema: ExtensionsConfigurationSpecSchema,
  writer: "clients",
  permissions: IN_CLUSTER,
  access: writable(ExtensionsConfigurationSpecSchema, {
    reader: readBy("config.SchematicConfigurationController"),
    fields: { extensions: readBy("config.SchematicConfigurationController") },
  }),
});

/** The desired system extensions of a machine; the ID is the machine's UUID. */
export const MachineExtensions = defineResource({
  type: "MachineExtensions.omni.sidero.dev",
  namespace: "default",
  schema: MachineExtensionsSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Extensions", jsonPath: "{.extensions}" }],
  },
});

/** The installation status of a machine's system extensions; the ID is the machine's UUID. */
export const MachineExtensionsStatus = defineResource({
  type: "MachineExtensionsStatuses.omni.sidero.dev",
  namespace: "default",
  schema: MachineExtensionsStatusSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Extensions", jsonPath: "{.extensions}" }],
  },
});

/** The desired schematic of a machine; the ID is the machine's UUID. */
export const SchematicConfiguration = defineResource({
  type: "SchematicConfigurations.omni.sidero.dev",
  namespace: "default",
  schema: SchematicConfigurationSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Schematic ID", jsonPath: "{.schematicid}" }, {
      name: "Talos Version",
      jsonPath: "{.talosversion}",
    }],
  },
});
