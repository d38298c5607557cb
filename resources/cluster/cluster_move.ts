// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { ClusterMoveSpecSchema } from "../../proto/gen/batuta/move_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** An unfinished move of a cluster to or from another server; the ID is the cluster's name. */
export const ClusterMove = defineResource({
  type: "ClusterMoves.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterMoveSpecSchema,
  writer: "server/services/move/phases.ts",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: { printColumns: [{ name: "Peer", jsonPath: "{.peer}" }] },
});
