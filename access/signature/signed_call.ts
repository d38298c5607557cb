// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses the `siderov1` format of signed gRPC calls and HTTP requests: which data is signed, and
 * which headers carry the signature.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { Metadata } from "../../lib/rpc/grpc/metadata.ts";

/** The entries of metadata that carry a signature. */
export const ENTRIES = {
  signature: "x-sidero-signature",
  timestamp: "x-sidero-timestamp",
  payload: "x-sidero-payload",
} as const;

/** The entries that a signature covers, as the payload spells them. */
export const COVERED = [
  "authorization",
  "cluster",
  "context",
  "fieldSelectors",
  "namespace",
  "nodes",
  "runtime",
  "selectors",
  "uid",
  ENTRIES.timestamp,
] as const;

/** Allowed clock difference of a signed call. @limit Access */
export const MAX_SKEW_MS = 5 * 60_000;

/**
 * The unverified identity of a caller. The signature does not cover `name`, so compare it with the
 * key's identity.
 */
export interface Claim {
  readonly name: string;
  readonly keyId: string;
  readonly signature: Buffer;
  /** The signed bytes, already checked to match the call. */
  readonly text: Uint8Array;
}

/** The error that makes a user's client sign in again. */
export function notAuthenticated(reason: string): CodedError {
  return new CodedError("unauthenticated", `Cannot authenticate: ${reason}`);
}

function single(metadata: Metadata, entry: string): string {
  const [value, further] = metadata.getAll(entry);
  if (typeof value === "string" && further === undefined) return value;
  throw notAuthenticated(`the call must have exactly one metadata entry ${entry}`);
}

function readSignature(metadata: Metadata, nowMs: number): Omit<Claim, "text"> {
  if (!metadata.has(ENTRIES.signature)) {
    throw notAuthenticated(
      "the call is not signed; sign in, or put the key of a service account into " +
        'OMNI_SERVICE_ACCOUNT_KEY, or send its token as "Authorization: Bearer batuta_sa_..."',
    );
  }
  const [version, name, keyId, encoded, further] = single(metadata, ENTRIES.signature).split(" ");
  if (version !== "siderov1" || !name || !keyId || !encoded || further !== undefined) {
    throw notAuthenticated(`${ENTRIES.signature} must be "siderov1 <identity> <key> <signature>"`);
  }
  const timestamp = single(metadata, ENTRIES.timestamp);
  if (!/^\d{1,15}$/.test(timestamp)) {
    throw notAuthenticated(`${ENTRIES.timestamp} must be seconds since 1970`);
  }
  const skewMs = Math.abs(nowMs - Number(timestamp) * 1000);
  if (skewMs > MAX_SKEW_MS) {
    throw notAuthenticated(
      `the clock of the client differs by ${Math.round(skewMs / 60_000)} minutes from the ` +
        `server's (${new Date(nowMs).toISOString()}), and must differ by less than 5`,
    );
  }
  // The base64 decoder silently skips invalid characters.
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(encoded)) {
    throw notAuthenticated("the signature is not valid base64");
  }
  return { name, keyId, signature: Buffer.from(encoded, "base64") };
}

function parsePayload(text: string): { method?: unknown; headers?: Record<string, unknown> } {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    throw notAuthenticated(`${ENTRIES.payload} is not valid JSON`);
  }
}

/**
 * Reads the claim of a gRPC call. Throws `unauthenticated` unless the signed payload matches the
 * call.
 */
export function claimOfCall(
  { path, metadata }: Pick<Caller, "path" | "metadata">,
  nowMs: number,
): Claim {
  const claimed = readSignature(metadata, nowMs);
  const payload = single(metadata, ENTRIES.payload);
  const { method, headers } = parsePayload(payload);
  if (method !== path) throw notAuthenticated("the signature was made for another method");
  for (const entry of COVERED) {
    const signed = headers?.[entry] ?? [];
    const sent = metadata.getAll(entry);
    const isSame = Array.isArray(signed) && signed.length === sent.length &&
      sent.every((value, index) => value === signed[index]);
    if (!isSame) throw notAuthenticated(`the entry "${entry}" differs from the signed value`);
  }
  return { ...claimed, text: Buffer.from(payload, "latin1") };
}

/** The claim of a plain HTTP request. Throws `unauthenticated`. */
export function claimOfRequest(
  request: Pick<Caller, "path" | "metadata"> & { method: string; body?: Uint8Array },
  nowMs: number,
): Claim {
  const { method, path, metadata, body } = request;
  const claimed = readSignature(metadata, nowMs);
  const hash = createHash("sha256").update(body ?? "").digest("hex");
  const lines = [method, path, single(metadata, ENTRIES.timestamp), hash];
  return { ...claimed, text: Buffer.from(lines.join("\n"), "latin1") };
}

/**
 * Metadata with which a key ends its own login. Unlike a revocation, a logout leaves the tokens that
 * the key issued for programs valid.
 */
export const LOGOUT_ENTRY = "batuta-logout";

/** Metadata with which a login names its program, because a plain key has no user ID. */
export const PROGRAM_ENTRY = "batuta-program";

/** The ID by which signatures refer to an ECDSA key, from its uncompressed point. */
export function plainKeyIdOf(point: Uint8Array): string {
  return `${createHash("sha256").update(point).digest("base64url")}=`;
}
