// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Issues and verifies the JWTs of operators. A token contains only the operator's identity;
 * permissions are stored in the database.
 *
 * @module
 */

import { jwtVerify, SignJWT } from "jose";
import { CodedError } from "../../../lib/base/errors.ts";
import type { KeeperConfig } from "../config/config.ts";
import { problem } from "../problem.ts";
import type { Vault } from "../vault/vault.ts";

export interface Tokens {
  issue(aid: string, ttlMs?: number): Promise<{ jwt: string; expires_at: Date }>;
  /** Verifies a token and returns the ID of its operator. */
  verify(jwt: string): Promise<string>;
}

const MIN_KEY_BYTES = 32;

export async function openTokens({ kid, auth }: KeeperConfig, vault: Vault): Promise<Tokens> {
  const { signing_key_ref, issuer, ttl_default } = auth.jwt;
  const bytes = new TextEncoder().encode(await vault.resolve(signing_key_ref, "signing_key"));
  if (bytes.length < MIN_KEY_BYTES) {
    throw new CodedError(
      "invalidArgument",
      `The JWT signing key at "${signing_key_ref}" must have at least ${MIN_KEY_BYTES} bytes: make one with "openssl rand -base64 32"`,
    );
  }
  const key = await crypto.subtle.importKey(
    "raw",
    bytes,
    { name: "HMAC", hash: "SHA-256" },
    false,
    ["sign", "verify"],
  );
  return {
    async issue(aid, ttlMs = ttl_default) {
      const exp = Math.ceil((Date.now() + ttlMs) / 1000);
      const jwt = await new SignJWT({ sub: aid, iss: issuer ?? kid, exp }).setIssuedAt()
        .setProtectedHeader({ alg: "HS256", typ: "JWT" }).sign(key);
      return { jwt, expires_at: new Date(exp * 1000) };
    },
    async verify(jwt) {
      try {
        const { payload } = await jwtVerify(jwt, key, {
          algorithms: ["HS256"],
          requiredClaims: ["sub", "exp"],
          ...(issuer ? { issuer } : {}),
        });
        return String(payload.sub);
      } catch (error) {
        const hasExpired = (error as { code?: string }).code === "ERR_JWT_EXPIRED";
        throw problem(
          "unauthenticated",
          hasExpired
            ? "The token has expired"
            : "The token is invalid or was not issued by this Keeper",
        );
      }
    },
  };
}
