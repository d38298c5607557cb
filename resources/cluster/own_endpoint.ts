// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and changes the annotations that give a cluster its own control plane endpoint. @module */

import { SETTINGS, settingsOf } from "./settings.ts";

type Annotations = Readonly<Record<string, string>>;

/** The URLs by which nodes, tokens and kubeconfigs refer to a cluster's Kubernetes API. */
export interface ClusterAddress {
  readonly endpoint: string;
  /** The issuer and audience of service account tokens. */
  readonly issuer: string;
  readonly formerEndpoints: readonly string[];
}

/**
 * The address of a Cluster with these annotations. URLs are never normalized, because Kubernetes
 * compares the issuer of a token as text.
 */
export function addressOf(
  annotations: Annotations | undefined,
  balancerUrl: string,
): ClusterAddress {
  const { endpoint = balancerUrl, issuer = endpoint, formerEndpoints } = settingsOf(
    annotations && { annotations },
  );
  return { endpoint, issuer, formerEndpoints };
}

/**
 * The annotations of a running Cluster after a move to another endpoint, or to the load balancer if
 * `target` is its URL. They keep the issuer and the certificate names.
 */
export function withEndpoint(
  annotations: Annotations,
  balancerUrl: string,
  target: string,
): Annotations {
  const { endpoint, issuer, formerEndpoints } = addressOf(annotations, balancerUrl);
  if (target === endpoint) return annotations;
  const former = [...new Set([...formerEndpoints, endpoint])].filter((url) => url !== target);
  const moved: Record<string, string> = {
    ...annotations,
    [SETTINGS.endpoint.key]: target,
    [SETTINGS.issuer.key]: issuer,
    [SETTINGS.formerEndpoints.key]: former.join(","),
  };
  if (target === balancerUrl) delete moved[SETTINGS.endpoint.key];
  if (target === issuer) delete moved[SETTINGS.issuer.key];
  return moved;
}
