// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterMachineRequestStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** The state of a machine request of a cluster. */
export const ClusterMachineRequestStatus = defineResource({
  type: "ClusterMachineRequestStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterMachineRequestStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Stage", jsonPath: "{.stage}" }],
  },
});
