// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the certificates and keys that expire, for metrics and notifications. @module */

import { X509Certificate } from "node:crypto";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { expiryOf } from "../../access/accounts/keys.ts";
import type { Expiry } from "../../controllers/fleet/alerts/server.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { decoded, listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { kindOf, nameOf } from "../../resources/auth/names.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
} from "../../resources/link/join_token.ts";
import { expiryMs } from "../../resources/link/join_token_terms.ts";
import { caCertificatesOf } from "../../talos/config/secrets/bundle.ts";

/** A PEM file that starts with a certificate of the server. */
export interface CertificateFile extends Pick<Expiry, "kind" | "name"> {
  readonly path: string;
}

/** The expiry time in Unix ms; NaN for an unreadable certificate, which gets no series. */
export function endOf(read: () => string): number {
  try {
    return Date.parse(new X509Certificate(read()).validTo);
  } catch {
    return NaN;
  }
}

/** The controllers report a damaged bundle, and it must not hide the other clusters. */
function readCas(secrets: RawResource): Record<string, string> {
  try {
    return caCertificatesOf(decoded(ClusterSecret, secrets).spec);
  } catch {
    return {};
  }
}

/** An account works until the last of its keys expires. Users renew their keys by signing in. */
function accountExpiries(state: StateView): Expiry[] {
  const ends = new Map<string, number>();
  for (const key of listResources(state, PublicKey)) {
    const identity = key.spec.identity?.email ?? "";
    if (kindOf(identity) === "user" || key.metadata.phase !== "running") continue;
    // A CI job gets a new token each time.
    if (key.spec.bearer?.rule) continue;
    ends.set(identity, Math.max(ends.get(identity) ?? 0, expiryOf(key)));
  }
  return Array.from(ends, ([identity, expiresMs]) => (
    { kind: "service_account_key", name: nameOf(identity), cluster: "", expiresMs }
  ));
}

/** Other join tokens are meant to expire, and network boot creates one for each machine. */
function defaultTokenExpiry(state: StateView): Expiry {
  const id = peekResource(state, DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID)?.spec.tokenId ?? "";
  const expiresMs = expiryMs(peekResource(state, JoinToken, id)?.spec ?? {});
  return { kind: "join_token", name: "default", cluster: "", expiresMs };
}

/** Creates the function that lists the current expiries. It parses each cluster's CAs only once. */
export function createExpiryReader(
  state: StateView,
  files: () => readonly CertificateFile[],
): () => Expiry[] {
  const parsed = new WeakMap<RawResource, readonly Expiry[]>();
  const clusterExpiries = (raw: RawResource): readonly Expiry[] => {
    const found = parsed.get(raw) ??
      Object.entries(readCas(raw)).map((
        [name, pem],
      ): Expiry => ({
        kind: "cluster_ca",
        name,
        cluster: raw.metadata.id,
        expiresMs: endOf(() => pem),
      }));
    parsed.set(raw, found);
    return found;
  };
  return () =>
    [
      ...files().map(({ kind, name, path }) => (
        { kind, name, cluster: "", expiresMs: endOf(() => readKeyFile(path)) }
      )),
      ...accountExpiries(state),
      defaultTokenExpiry(state),
      ...state.snapshot(ClusterSecret).flatMap(clusterExpiries),
    ].filter(({ expiresMs }) => Number.isFinite(expiresMs));
}
