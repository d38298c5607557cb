// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import type { Resource } from "../../lib/cosi/resource.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { FeaturesConfig } from "../../resources/system/server.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import {
  allowsEmbeddedDiscovery,
  usesEmbeddedDiscovery,
} from "../../resources/cluster/embedded_discovery.ts";

type Step = readonly [hasFeature: boolean, isServiceEnabled: boolean];

/** Whether a cluster uses the embedded service after each step. */
function follow(current: Resource<typeof ClusterConfigVersion> | undefined, ...steps: Step[]) {
  return steps.map(([useEmbeddedDiscoveryService, embeddedDiscoveryService]) => {
    const cluster = fakeResource(Cluster, "c", { features: { useEmbeddedDiscoveryService } });
    const server = fakeResource(FeaturesConfig, "f", { embeddedDiscoveryService });
    current = fakeResource(ClusterConfigVersion, "c", {
      allowsEmbeddedDiscovery: allowsEmbeddedDiscovery(cluster, current, server),
    });
    return usesEmbeddedDiscovery(cluster, current);
  });
}

Deno.test("disabling the discovery service does not reconfigure a cluster", () => {
  assert.deepEqual(follow(undefined, [true, true], [true, false], [false, false]), [
    true,
    true,
    false,
  ]);
});

Deno.test("a feature that an earlier release ignored takes effect only when it is set again", () => {
  const stored = fakeResource(ClusterConfigVersion, "c", {});
  assert.deepEqual(follow(stored, [true, false], [true, true], [false, true], [true, true]), [
    false,
    false,
    false,
    true,
  ]);
});
