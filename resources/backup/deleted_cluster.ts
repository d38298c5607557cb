// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { DeletedClusterSpecSchema } from "../../proto/gen/batuta/durability_pb.ts";
import { OF_SERVER } from "../permissions.ts";

/** A deleted cluster whose etcd backups are still kept; the ID is the cluster's UUID. */
export const DeletedCluster = defineResource({
  type: "DeletedClusters.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: DeletedClusterSpecSchema,
  writer: "server/services/backups/deleted_clusters.ts",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Cluster", jsonPath: "{.cluster}" },
      { name: "Expires", jsonPath: "{.expires}" },
    ],
  },
  ephemeral: true,
});
