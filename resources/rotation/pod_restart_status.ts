// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { PodRestartStatusSpecSchema } from "../../proto/gen/batuta/rotation_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/**
 * The system pods that the last Kubernetes CA rotation restarts, and the other pods that predate it;
 * the ID is the cluster's name.
 */
export const PodRestartStatus = defineResource({
  type: "PodRestartStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: PodRestartStatusSpecSchema,
  writer: "controller",
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});
