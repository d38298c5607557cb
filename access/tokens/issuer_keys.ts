// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fetches and caches the signing keys of OIDC issuers. Anonymous callers trigger the requests, so
 * they are rate-limited and never leave the issuer's origin.
 *
 * @module
 */

import type { JSONWebKeySet } from "jose";
import type { Clock } from "../../lib/base/clock.ts";
import { createHttpClient, fetchBuffered } from "../../lib/base/http_client.ts";
import type { TokenExchangeRuleSpec } from "../../proto/gen/batuta/token_pb.ts";
import { normalIssuer } from "../../resources/auth/token_exchange_rule.ts";

/** How long a key that the issuer has withdrawn is still accepted. */
const MAX_AGE_MS = 10 * 60_000;
/** The least time between two requests, after a failure or for an unknown key ID. */
const COOLDOWN_MS = 10_000;
const LIMITS = { timeoutMs: 10_000, maxBytes: 256 << 10 };

type KeySource = Pick<TokenExchangeRuleSpec, "issuer" | "ca" | "jwks">;

interface Download {
  readonly keys: Promise<JSONWebKeySet>;
  readonly startedMs: number;
}

function download(issuer: string, ca: string): Promise<JSONWebKeySet> {
  const client = createHttpClient(ca);
  return discoverKeys(issuer, client).finally(() => client.close());
}

async function discoverKeys(issuer: string, client: Deno.HttpClient): Promise<JSONWebKeySet> {
  const read = async (url: string) => {
    const response = await fetchBuffered(url, { client, ...LIMITS });
    if (!response.ok) throw new Error(`${url} answered with status ${response.status}`);
    return Object(await response.json());
  };
  const discovery = await read(`${issuer}/.well-known/openid-configuration`);
  if (normalIssuer(String(discovery.issuer)) !== issuer) {
    throw new Error(`its discovery document is for the issuer ${discovery.issuer}`);
  }
  if (URL.parse(String(discovery.jwks_uri))?.origin !== new URL(issuer).origin) {
    throw new Error(`its keys are on another host (${discovery.jwks_uri}); put them in spec.jwks`);
  }
  const { keys } = await read(discovery.jwks_uri);
  if (!Array.isArray(keys)) throw new Error(`${discovery.jwks_uri} is not a JSON Web Key Set`);
  return { keys };
}

/** Creates the lookup of a rule's keys. An unknown key ID refreshes them, as after a rotation. */
export function createIssuerKeys(
  clock: Clock,
): (rule: KeySource, keyId: string | undefined) => Promise<JSONWebKeySet> {
  const downloads = new Map<string, Download>();
  const ageOf = ({ startedMs }: Download): number => Math.abs(clock.nowMs() - startedMs);
  return async ({ issuer, ca, jwks }, keyId) => {
    if (jwks !== "") return JSON.parse(jwks.trim());
    for (const [id, each] of downloads) if (ageOf(each) >= MAX_AGE_MS) downloads.delete(id);
    const id = `${normalIssuer(issuer)} ${ca}`;
    const cached = downloads.get(id);
    const known = await cached?.keys.catch(() => undefined);
    if (known?.keys.some((key) => keyId === undefined || key?.kid === keyId)) return known;
    const latest = downloads.get(id);
    if (latest !== undefined && ageOf(latest) < COOLDOWN_MS) return await latest.keys;
    const keys = download(normalIssuer(issuer), ca);
    downloads.set(id, { keys, startedMs: clock.nowMs() });
    return await keys;
  };
}
