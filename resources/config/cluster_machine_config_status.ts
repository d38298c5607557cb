// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterMachineConfigStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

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
