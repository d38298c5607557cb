// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource, type ResourceType } from "../../lib/cosi/resource.ts";
import {
  MachineConfigExtractionStatusSpecSchema,
  MaintenanceConfigStatusSpecSchema,
  RedactedClusterMachineConfigSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE, SECRET_IN_CLUSTER } from "../permissions.ts";

/**
 * Omni API types for machine configuration that are declared for compatibility. Nothing writes them
 * yet.
 */
export const UNWRITTEN_CONFIG: readonly ResourceType[] = [
  // Whether the configuration with which a machine arrived was kept as a patch.
  defineResource({
    type: "MachineConfigExtractionStatuses.omni.sidero.dev",
    namespace: "default",
    schema: MachineConfigExtractionStatusSpecSchema,
    writer: "nobody",
    permissions: OF_MACHINE,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Initialized", jsonPath: "{.initialized}" }, {
        name: "Error",
        jsonPath: "{.error}",
      }],
    },
  }),
  // The configuration given to a machine in maintenance; the ID is the machine's UUID.
  defineResource({
    type: "MaintenanceConfigStatuses.omni.sidero.dev",
    namespace: "default",
    schema: MaintenanceConfigStatusSpecSchema,
    writer: "nobody",
    permissions: OF_MACHINE,
    access: "readOnly",
    display: {
      printColumns: [{ name: "Public Key At Last Apply", jsonPath: "{.publickeyatlastapply}" }],
    },
  }),
  // The complete configuration of a machine without secrets; the ID is the machine's UUID.
  defineResource({
    type: "RedactedClusterMachineConfigs.omni.sidero.dev",
    namespace: "default",
    schema: RedactedClusterMachineConfigSpecSchema,
    writer: "nobody",
    permissions: SECRET_IN_CLUSTER,
    access: "readOnly",
  }),
];
