// SPDX-License-Identifier: AGPL-3.0-or-later

/** The external dependencies of the Kubernetes controllers. @module */

import type { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import type { ManifestApi } from "../../adapters/kubernetes/manifests/manifest_api.ts";
import type { DiscoveryServices } from "../../talos/discovery.ts";
import type { KubernetesCalls } from "../../talos/kubernetes_calls.ts";
import type { GroupPorts } from "./manifests/group_pass.ts";

/** The adapters that the Kubernetes controllers use. */
export interface KubernetesAdapters extends GroupPorts {
  readonly watches: ClusterWatches;
  readonly manifests: ManifestApi;
  readonly kubernetesCalls: KubernetesCalls;
  readonly discovery: DiscoveryServices;
  readonly workloadOrigin: string | undefined;
  readonly exposer: {
    readonly image: string;
    /**
     * The tunnel network. On any other address a port would be reachable without authentication.
     */
    readonly network: string;
  };
}
