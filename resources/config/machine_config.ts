// SPDX-License-Identifier: AGPL-3.0-or-later

/** The generated configuration of a machine, its inputs and its status. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterMachineConfigPatchesSpecSchema,
  ClusterMachineConfigSpecSchema,
  ClusterMachineConfigStatusSpecSchema,
  MachineConfigDiffSpecSchema,
  MachineConfigGenOptionsSpecSchema,
  MachinePendingUpdatesSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE, SECRET_IN_CLUSTER } from "../permissions.ts";
import { MachineMaintenanceConfigSpecSchema } from "../../proto/gen/batuta/site_pb.ts";

/** The complete configuration of a machine, secrets included; the ID is the machine's UUID. */
export const ClusterMachineConfig = defineResource({
  type: "ClusterMachineConfigs.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineConfigSpecSchema,
  writer: "controller",
  access: "hidden",
});

/** The patches that apply to a machine, in their order; the ID is the machine's UUID. */
export const ClusterMachineConfigPatch = defineResource({
  type: "ClusterMachineConfigPatches.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineConfigPatchesSpecSchema,
  writer: "controller",
  permissions: SECRET_IN_CLUSTER,
  access: "readOnly",
});

/** The configuration that was last applied to a machine; the ID is the machine's UUID. */
export const ClusterMachineConfigStatus = defineResource({
  type: "ClusterMachineConfigStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineConfigStatusSpecSchema,
  writer: "controller",
  // Reading needs the Operator role: the resource contains patch text, and redaction removes only
  // Talos's own secrets.
  permissions: { ...OF_MACHINE, read: "Operator" },
  access: "readOnly",
});

/** The redacted diff of an applied change; the ID is the machine's UUID and the time. */
export const MachineConfigDiff = defineResource({
  type: "MachineConfigDiffs.omni.sidero.dev",
  namespace: "default",
  schema: MachineConfigDiffSpecSchema,
  writer: "controller",
  permissions: SECRET_IN_CLUSTER,
  access: "readOnly",
});

/**
 * Facts about a machine that its configuration is generated from; the ID is the machine's UUID.
 */
export const MachineConfigGenOption = defineResource({
  type: "MachineConfigGenOptions.omni.sidero.dev",
  namespace: "default",
  schema: MachineConfigGenOptionsSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/**
 * The documents that the server has given to a machine in maintenance mode; the ID is the machine's
 * UUID.
 */
export const MachineMaintenanceConfig = defineResource({
  type: "MachineMaintenanceConfigs.batuta.altlinux.org",
  namespace: "default",
  schema: MachineMaintenanceConfigSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: { printColumns: [{ name: "Site Revision", jsonPath: "{.siterevision}" }] },
});

/** The changes that have not been applied to a machine yet; the ID is the machine's UUID. */
export const MachinePendingUpdate = defineResource({
  type: "MachinePendingUpdates.omni.sidero.dev",
  namespace: "default",
  schema: MachinePendingUpdatesSpecSchema,
  writer: "controller",
  permissions: SECRET_IN_CLUSTER,
  access: "readOnly",
});
