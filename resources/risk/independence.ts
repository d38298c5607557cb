// SPDX-License-Identifier: AGPL-3.0-or-later

/** Whether a cluster boots without the server, and the state of its clocks and its DNS. @module */

import { defineResource, type SpecOf } from "../../lib/cosi/resource.ts";
import {
  ClusterClockStatusSpecSchema,
  ClusterDnsStatusSpecSchema,
  ClusterIndependenceSpecSchema,
} from "../../proto/gen/batuta/independence_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";
import { sh } from "../../lib/base/shell.ts";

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

/** Whether the CoreDNS replicas of a cluster have started, and share a node; the ID is the cluster's name. */
export const ClusterDnsStatus = defineResource({
  type: "ClusterDnsStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterDnsStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The label of the verdict, in every client. */
export const INDEPENDENCE_LABEL = "Boots without the server";

/** The verdict is "yes" only if it is proven for every machine that has a configuration. */
export function verdictOf(
  spec: SpecOf<typeof ClusterIndependence> | undefined,
): "yes" | "no" | "unknown" {
  if (spec === undefined || spec.machines === 0) return "unknown";
  if (spec.dependencies.length > 0) return "no";
  return spec.unverified.length > 0 ? "unknown" : "yes";
}

/** The command that replaces a cluster's own endpoint by the addresses of all its control planes. */
export function hostEntriesCommand(cluster: string): string {
  return sh`batuta ctl cluster set ${cluster} --control-plane-endpoint server --boot-without-server on`;
}
