// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Which cluster's Kubernetes API to call, and as whom.
 *
 * @module
 */

import type { Secret } from "../base/redact.ts";

/** A certificate with its key: PEM texts. */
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
  /** Signs the API's certificates, and the one that we show. */
  readonly authority: KeyPair;
  /** During a rotation, another authority that may have signed the API's certificate; PEM. */
  readonly accepted?: string | undefined;
}

/** Issues a certificate for an administrator of the cluster, valid from now for the given time. */
export type IssueClientCertificate = (
  authority: KeyPair,
  options: { readonly nowMs: number; readonly lifetimeMs: number },
) => Promise<KeyPair>;
