// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the controllers of this folder reach outside the state. @module */

import type { ClusterWatches } from "../../kubernetes/cluster_watches.ts";
import type { ManifestApi } from "../../kubernetes/manifests/manifest_api.ts";
import type { DiscoveryServices } from "../../talos/discovery.ts";
import type { KubernetesCalls } from "../../talos/kubernetes_calls.ts";
import type { GroupPorts } from "./manifests/group_pass.ts";

/** Their part of all adapters. */
export interface KubernetesAdapters extends GroupPorts {
  readonly watches: ClusterWatches;
  readonly manifests: ManifestApi;
  readonly kubernetesCalls: KubernetesCalls;
  readonly discovery: DiscoveryServices;
  readonly workloadOrigin: string | undefined;
  readonly exposer: {
    readonly image: string;
    /** That of the tunnel: on any other address a port would be open without signing in. */
    readonly network: string;
  };
}
