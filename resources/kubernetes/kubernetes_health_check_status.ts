// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineResource } from "../../cosi/resource.ts";
import { KubernetesHealthCheckStatusSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** The result of a health check's last run. */
export const KubernetesHealthCheckStatus = defineResource({
  type: "KubernetesHealthCheckStatuses.omni.sidero.dev",
  namespace: "ephemeral",
  schema: KubernetesHealthCheckStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "State", jsonPath: "{.state}" }, {
      name: "Error",
      jsonPath: "{.error}",
    }],
  },
  ephemeral: true,
});
