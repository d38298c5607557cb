// SPDX-License-Identifier: AGPL-3.0-or-later

/** The endpoints and credentials of a cluster's Kubernetes API. @module */

import type { Secret } from "../../lib/base/redact.ts";

/** A certificate and its private key, in PEM format. */
export interface KeyPair {
  readonly crt: string;
  readonly key: Secret;
}

/** The Kubernetes API of a cluster. */
export interface KubernetesTarget {
  /** The cluster's name, for messages. */
  readonly cluster: string;
  /** The control planes inside the tunnel, `address:port` each, IPv6 addresses in brackets. */
  readonly endpoints: readonly string[];
  /** The CA that signs the API server's certificate and our client certificate. */
  readonly authority: KeyPair;
  /** During a CA rotation, the other CA that may have signed the API server's certificate; PEM. */
  readonly accepted?: string | undefined;
}

/** Issues a certificate for an administrator of the cluster, valid from now for the given time. */
export type IssueClientCertificate = (
  authority: KeyPair,
  options: { readonly nowMs: number; readonly lifetimeMs: number },
) => Promise<KeyPair>;
