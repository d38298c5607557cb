// SPDX-License-Identifier: AGPL-3.0-or-later

/** A health check that runs as a Job, and its status. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  KubernetesHealthCheckSpecSchema,
  KubernetesHealthCheckStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { IN_CLUSTER } from "../permissions.ts";

/** A job that must succeed before the next machine is taken down. */
export const KubernetesHealthCheck = defineResource({
  type: "KubernetesHealthChecks.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesHealthCheckSpecSchema,
  writer: "clients",
  permissions: IN_CLUSTER,
  access: writable(KubernetesHealthCheckSpecSchema, {
    reader: readBy("disruption.ClusterDisruptionsController"),
    fields: {
      job: readBy("upgrade.HealthCheckController"),
      interval: readBy("upgrade.HealthCheckController"),
    },
  }),
});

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
