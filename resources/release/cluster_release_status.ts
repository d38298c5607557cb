// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { ClusterReleaseStatusSpecSchema } from "../../proto/gen/batuta/release_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The available upgrades and the release channel of a cluster; the ID is the cluster's name. */
export const ClusterReleaseStatus = defineResource({
  type: "ClusterReleaseStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterReleaseStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Outdated", jsonPath: "{.outdated}" },
      { name: "Talos Patch", jsonPath: "{.talos.newestpatch}" },
      { name: "Kubernetes Patch", jsonPath: "{.kubernetes.newestpatch}" },
      { name: "Channel", jsonPath: "{.channel}" },
    ],
  },
});
