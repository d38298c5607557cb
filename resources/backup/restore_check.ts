// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../lib/cosi/resource.ts";
import { RestoreCheckSpecSchema } from "../../proto/gen/batuta/durability_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/**
 * The differences between a cluster and the restored server state; the ID is the cluster's name.
 */
export const RestoreCheck = defineResource({
  type: "RestoreChecks.batuta.altlinux.org",
  namespace: "default",
  schema: RestoreCheckSpecSchema,
  writer: "server/restore/restore_checks.ts",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Pending", jsonPath: "{.pending}" },
      { name: "Differences", jsonPath: "{.differences}" },
    ],
  },
});
