// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The version contract that a user requests for a cluster.
 *
 * Omni's clients request it with a resource, because their templates replace the whole Cluster. The
 * cluster's annotation does the same, and the rules refuse a write that makes the two differ. The
 * contract in effect is always that of the ClusterConfigVersion.
 *
 * @module
 */

import { defineResource, type Metadata, type Resource } from "../../lib/cosi/resource.ts";
import { ClusterConfigVersionContractSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { isActive } from "../inactive.ts";
import { OF_CLUSTER } from "../permissions.ts";
import { settingsOf } from "./settings.ts";

const READER = readBy("cluster.ClusterConfigVersionController");

/**
 * Requests the version contract of a cluster, also before its creation; the ID is the cluster's
 * name. Deleting it keeps the present contract.
 */
export const ClusterConfigVersionContract = defineResource({
  type: "ClusterConfigVersionContracts.omni.sidero.dev",
  namespace: "default",
  schema: ClusterConfigVersionContractSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(ClusterConfigVersionContractSpecSchema, {
    reader: READER,
    fields: { version: READER },
  }),
  display: { printColumns: [{ name: "Contract", jsonPath: "{.version}" }] },
});

type Request = Resource<typeof ClusterConfigVersionContract> | undefined;

/** The contract that a resource requests, unless it is inactive or being deleted. */
export function contractIn(request: Request): string | undefined {
  const applies = request?.metadata.phase === "running" && isActive(request);
  return applies ? request.spec.version : undefined;
}

/** The contract that is requested for a cluster, if any. */
export function requestedContract(cluster: Metadata, request: Request): string | undefined {
  return contractIn(request) ?? settingsOf(cluster).contract;
}
