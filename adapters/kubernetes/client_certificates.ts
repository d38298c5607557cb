// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Issues and caches the server's client certificates for the clusters' Kubernetes APIs.
 *
 * They are valid for a day and are kept only in memory, so they cannot leak from the state.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import type { IssueClientCertificate, KeyPair } from "./target.ts";

const LIFETIME_MS = 24 * 3_600_000;

/** A certificate in the last half of its life is replaced. */
const RENEW_AFTER_MS = LIFETIME_MS / 2;

interface Issued {
  readonly pair: Promise<KeyPair>;
  readonly atMs: number;
}

/** Issues certificates and caches them for half of their lifetime. */
export function createClientCertificates(
  issue: IssueClientCertificate,
  clock: Clock,
): (authority: KeyPair) => Promise<KeyPair> {
  const issued = new Map<string, Issued>();
  return (authority) => {
    const nowMs = clock.nowMs();
    const isFresh = ({ atMs }: Issued): boolean => nowMs >= atMs && nowMs - atMs < RENEW_AFTER_MS;
    const known = issued.get(authority.crt);
    if (known !== undefined && isFresh(known)) return known.pair;
    // Evict stale entries, including those of deleted clusters.
    for (const [crt, entry] of issued) if (!isFresh(entry)) issued.delete(crt);
    const pair = issue(authority, { nowMs, lifetimeMs: LIFETIME_MS });
    issued.set(authority.crt, { pair, atMs: nowMs });
    pair.catch(() => issued.delete(authority.crt));
    return pair;
  };
}
