// SPDX-License-Identifier: AGPL-3.0-or-later

/** The watch of changed machines after their health gate. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import { RolloutWatchSpecSchema } from "../../proto/gen/batuta/incident_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/**
 * The machines that are still checked after a patch has passed their health gate, and a failure that
 * was found on one; the ID is the cluster's name. It exists only during a rollout and shortly after it.
 */
export const RolloutWatch = defineResource({
  type: "RolloutWatches.batuta.altlinux.org",
  namespace: "default",
  schema: RolloutWatchSpecSchema,
  writer: "controller",
  // It names patches, which only Operators may read.
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});
