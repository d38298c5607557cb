// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records a cluster's pinned PersistentVolumes, because a recovery is planned while Kubernetes is down. @module */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { one, quiet } from "../../lib/cosi/inputs.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterVolumeStatus } from "../../resources/risk/cluster_volume_status.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../shared/kubernetes_target.ts";
import { readPinnedVolumes, type VolumePort } from "../shared/pinned_volumes.ts";

/** The PersistentVolumes that a plan names while Kubernetes is down are recorded this often. @limit Clusters */
const RECORD_MS = 5 * 60_000;

/** A longer list could exceed the size of a resource. */
const MAX_VOLUMES = 5_000;

export function clusterVolumeStatusController(
  { kubernetes }: { readonly kubernetes: VolumePort },
): Controller {
  return defineController({
    name: "kubernetes.ClusterVolumeStatusController",
    primary: Cluster,
    inputs: {
      ...KUBERNETES_TARGET_INPUTS,
      balancer: one(LoadBalancerStatus),
      current: quiet(one(ClusterVolumeStatus)),
    },
    output: ClusterVolumeStatus,
    gather: async ({ metadata }, reader, { inputs, signal }) => {
      const target = inputs.balancer?.spec.healthy
        ? await findKubernetesTarget(metadata.id, reader)
        : undefined;
      return { fresh: target && await readPinnedVolumes(kubernetes, target, signal) };
    },
    plan: (_cluster, { fresh, current }) => ({
      kind: "write",
      spec: fresh === undefined
        ? current?.spec ?? {}
        : fresh.length > MAX_VOLUMES
        ? {}
        : { volumes: fresh, isKnown: true },
      retryAfterMs: RECORD_MS,
    }),
  });
}
