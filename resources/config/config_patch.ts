// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { ConfigPatchSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { SECRET_IN_CLUSTER } from "../permissions.ts";

/** A Talos configuration patch for a cluster, a machine set or a machine. */
export const ConfigPatch = defineResource({
  type: "ConfigPatches.omni.sidero.dev",
  namespace: "default",
  schema: ConfigPatchSpecSchema,
  writer: "clientsAndController",
  permissions: SECRET_IN_CLUSTER,
  access: writable(ConfigPatchSpecSchema, {
    reader: readBy("config.ClusterMachineConfigPatchesController"),
    fields: {
      data: readBy("config.ClusterMachineConfigPatchesController"),
      compressedData: readBy("config.ClusterMachineConfigPatchesController"),
    },
  }),
  display: {
    sensitive: true,
  },
});
