// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether the feature `useEmbeddedDiscoveryService` takes effect for a cluster.
 *
 * Release 0.1.0 stored the feature and ignored it. Enabling the service must not reconfigure such a
 * cluster, and disabling the service must not reconfigure any cluster. So the decision does not read
 * the server's configuration, but a permanent field of the ClusterConfigVersion.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import type { FeaturesConfig } from "../system/server.ts";
import type { Cluster } from "./cluster.ts";
import type { ClusterConfigVersion } from "./cluster_identity.ts";

type Version = Resource<typeof ClusterConfigVersion>;

/** Whether the cluster's machines are configured for the embedded discovery service. */
export function usesEmbeddedDiscovery(
  cluster: Resource<typeof Cluster> | undefined,
  version: Version,
): boolean {
  return isRequested(cluster) && version.spec.allowsEmbeddedDiscovery;
}

/** Whether the feature can take effect for the cluster from now on. */
export function allowsEmbeddedDiscovery(
  cluster: Resource<typeof Cluster> | undefined,
  current: Version | undefined,
  server: Resource<typeof FeaturesConfig> | undefined,
): boolean {
  const changesNothing = current === undefined || !isRequested(cluster);
  return current?.spec.allowsEmbeddedDiscovery ||
    server?.spec.embeddedDiscoveryService === true && changesNothing;
}

function isRequested(cluster: Resource<typeof Cluster> | undefined): boolean {
  return cluster?.spec.features?.useEmbeddedDiscoveryService === true;
}
