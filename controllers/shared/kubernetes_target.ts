// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the endpoints of a cluster's Kubernetes API and the CA that the server uses to call it.
 *
 * @module
 */

import { Secret } from "../../lib/base/redact.ts";
import { lookup, type ReaderOf } from "../../lib/cosi/inputs.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { bundleOfSecrets } from "../../talos/config/secrets/bundle.ts";

/** The inputs of a controller whose `gather` calls {@linkcode findKubernetesTarget}. */
export const KUBERNETES_TARGET_INPUTS = { kubernetes: lookup(ClusterSecret, LoadBalancerConfig) };

/** Caches the CA for each version of the secrets, because every load balancer probe needs it. */
const TRUST = new WeakMap<object, Pick<KubernetesTarget, "authority" | "accepted">>();

/** Reads the target of a cluster; `undefined` before it has secrets and control planes. */
export async function findKubernetesTarget(
  cluster: string,
  reader: Pick<ReaderOf<typeof KUBERNETES_TARGET_INPUTS>, "find">,
): Promise<KubernetesTarget | undefined> {
  const secret = await reader.find(ClusterSecret, cluster);
  const endpoints = (await reader.find(LoadBalancerConfig, cluster))?.spec.endpoints ?? [];
  if (secret === undefined || endpoints.length === 0) return undefined;
  let trust = TRUST.get(secret.metadata);
  if (trust === undefined) {
    const { certs: { k8s: { crt, key } }, accepted } = bundleOfSecrets(secret.spec);
    trust = { authority: { crt, key: new Secret(key) }, accepted: accepted?.k8s };
    TRUST.set(secret.metadata, trust);
  }
  return { cluster, endpoints, ...trust };
}

/** Narrows a target to the API server of the control plane with this tunnel address. */
export function ownApiServer(cluster: KubernetesTarget, address: string): KubernetesTarget {
  const endpoints = cluster.endpoints.filter((endpoint) => endpoint.startsWith(`[${address}]:`));
  return { ...cluster, endpoints };
}
