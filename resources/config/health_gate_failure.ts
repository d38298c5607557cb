// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources that describe a configuration change that has broken a machine. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  AutoRevertStatusSpecSchema,
  type HealthGateFailureSpec,
  HealthGateFailureSpecSchema,
} from "../../proto/gen/batuta/incident_pb.ts";
import { OF_CLUSTER, OF_MACHINE } from "../permissions.ts";

/**
 * Why a machine has failed the health gate, with the failing component's log; the ID is the
 * machine's UUID. It exists until the machine passes.
 */
export const HealthGateFailure = defineResource({
  type: "HealthGateFailures.batuta.altlinux.org",
  namespace: "default",
  schema: HealthGateFailureSpecSchema,
  writer: "controller",
  // It names patches, which only Operators may read.
  permissions: { ...OF_MACHINE, read: "Operator" },
  access: "readOnly",
});

/** The one line that says why a machine fails; may be empty. */
export function errorOf({ detail, errorLine }: HealthGateFailureSpec): string {
  return detail || errorLine;
}

/** The latest automatic reverts of config patches; the ID is the cluster's name. */
export const AutoRevertStatus = defineResource({
  type: "AutoRevertStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: AutoRevertStatusSpecSchema,
  writer: "controller",
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});
