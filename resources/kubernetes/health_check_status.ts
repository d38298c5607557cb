// SPDX-License-Identifier: AGPL-3.0-or-later

/** The status of each health check of a cluster, and its wording in plans and views. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterHealthCheckStatusSpecSchema,
  type HealthCheckStatus,
  HealthCheckStatus_Result as Result,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The latest results of a cluster's health checks, except for Jobs; the ID is the cluster's name. */
export const ClusterHealthCheckStatus = defineResource({
  type: "ClusterHealthCheckStatuses.batuta.altlinux.org",
  namespace: "ephemeral",
  schema: ClusterHealthCheckStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  ephemeral: true,
});

const VERBS: Readonly<Record<Result, string>> = {
  [Result.PASSED]: "passes",
  [Result.FAILED]: "fails",
  [Result.UNANSWERED]: "has no answer",
};

/** Such as `"errors" passes: the value is 0`. */
export function describeCheckStatus({ name, result, message, warning }: HealthCheckStatus): string {
  const details = [message, warning].filter(Boolean).join(
    result === Result.PASSED ? ", but " : "; ",
  );
  return `"${name}" ${VERBS[result]}${details && `: ${details}`}`;
}

/** Why a check would not stop a bad change that starts now; `undefined` if it would. */
export function whyCheckIsIneffective(status: HealthCheckStatus): string | undefined {
  const subject = `health check ${describeCheckStatus(status)}`;
  if (status.result !== Result.PASSED) {
    return `${subject}; until it passes, it cannot stop a bad patch, and drains and reboots wait`;
  }
  return status.warning === "" ? undefined : `${subject}, or it may never fail`;
}
