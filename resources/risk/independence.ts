// SPDX-License-Identifier: AGPL-3.0-or-later

/** Whether a cluster boots without the server, and whether its clocks are confirmed. @module */

import { defineResource, type SpecOf } from "../../lib/cosi/resource.ts";
import {
  ClusterClockStatusSpecSchema,
  ClusterIndependenceSpecSchema,
} from "../../proto/gen/batuta/independence_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/**
 * The reasons why a cluster does not boot without the server, according to the configurations that
 * its machines run; the ID is the cluster's name.
 */
export const ClusterIndependence = defineResource({
  type: "ClusterIndependences.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterIndependenceSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The machines of a cluster that no time server answers; the ID is the cluster's name. */
export const ClusterClockStatus = defineResource({
  type: "ClusterClockStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterClockStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  ephemeral: true,
});

/** The label of the verdict, in every client. */
export const INDEPENDENCE_LABEL = "Boots without the server";

/** The verdict is unknown until a machine has its configuration. */
export function verdictOf(
  spec: SpecOf<typeof ClusterIndependence> | undefined,
): "yes" | "no" | "unknown" {
  if (spec === undefined || spec.machines === 0) return "unknown";
  return spec.dependencies.length === 0 ? "yes" : "no";
}
