// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterKubernetesManifestsStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The sync status of a cluster's manifest groups; the ID is the cluster's name. */
export const ClusterKubernetesManifestsStatus = defineResource({
  type: "ClusterKubernetesManifestsStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterKubernetesManifestsStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Out Of Sync", jsonPath: "{.outofsync}" }, {
      name: "Total Manifests",
      jsonPath: "{.total}",
    }],
  },
});
