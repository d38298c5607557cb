// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { DestroyStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The progress of a cluster's deletion; the ID is the cluster's name. */
export const ClusterDestroyStatus = defineResource({
  type: "ClusterDestroyStatuses.omni.sidero.dev",
  namespace: "default",
  schema: DestroyStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Phase", jsonPath: "{.phase}" }],
  },
});
