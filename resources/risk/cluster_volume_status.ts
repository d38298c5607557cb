// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { ClusterVolumeStatusSpecSchema } from "../../proto/gen/batuta/disk_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/**
 * The PersistentVolumes that are pinned to one node, for plans that are made while Kubernetes is
 * down; the ID is the cluster's name.
 */
export const ClusterVolumeStatus = defineResource({
  type: "ClusterVolumeStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterVolumeStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});
