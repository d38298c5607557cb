// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which cluster's discovery entries a caller may read and write, by its tunnel address.
 *
 * Entries are stored under the cluster's name and its Talos cluster ID. Two clusters with the same
 * secrets therefore stay apart, and so do two successive clusters with the same name.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { bundleOfSecrets } from "../../../talos/config/secrets/bundle.ts";
import { machineAt } from "../../join/machine_at.ts";

/**
 * Returns the key of the cluster's entries.
 *
 * @throws CodedError `permissionDenied` if the caller may not access the cluster.
 */
export type Authorize = (clusterId: string, remoteAddress: string) => string;

/** Inside the tunnel, the caller's address identifies its machine, and so its cluster. */
export function authorizeMembers(state: StateCore): Authorize {
  return (clusterId, remoteAddress) => {
    const machine = machineAt(state, remoteAddress) ?? "";
    const cluster = peekResource(state, ClusterMachine, machine)?.metadata.labels[LABEL_CLUSTER];
    const secrets = peekResource(state, ClusterSecret, cluster ?? "");
    const key = secrets && keyOf(secrets, clusterId);
    return key ?? refuse("the machine at the caller's address is not a member of this cluster");
  };
}

/** Outside the tunnel, the random cluster ID is the only credential that Talos sends. */
export function authorizeByClusterId(state: StateCore): Authorize {
  return (clusterId) =>
    clusterKeysOf(state, clusterId)[0] ?? refuse("this server manages no cluster with this ID");
}

/** The keys of the managed clusters that have this Talos cluster ID. */
export function clusterKeysOf(state: StateCore, clusterId: string): string[] {
  return listResources(state, ClusterSecret).flatMap((secrets) => keyOf(secrets, clusterId) ?? []);
}

function keyOf(
  { metadata, spec }: Resource<typeof ClusterSecret>,
  clusterId: string,
): string | undefined {
  const isMatch = clusterId !== "" && bundleOfSecrets(spec).cluster.id === clusterId;
  return isMatch ? `${metadata.id}/${clusterId}` : undefined;
}

function refuse(reason: string): never {
  throw new CodedError("permissionDenied", `Cannot use the discovery service: ${reason}`);
}
