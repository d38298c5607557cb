// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { InfoSpecSchema } from "../../proto/gen/talos/resource/cluster_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/** The cluster that the machine says it belongs to; the ID ends in `current`. */
export const TalosInfo = defineResource({
  type: "Infos.cluster.talos.dev",
  namespace: "talos-mirror",
  schema: InfoSpecSchema,
  writer: "server/sessions/copies.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Cluster ID", jsonPath: "{.clusterId}" }, {
      name: "Cluster Name",
      jsonPath: "{.clusterName}",
    }],
  },
});
