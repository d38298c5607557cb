// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates PGP and ECDSA public keys before they are registered. @module */

import { Buffer } from "node:buffer";
import { createPublicKey, type KeyObject } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import { isEmail } from "../../resources/auth/names.ts";
import { MAX_SKEW_MS, plainKeyIdOf } from "./signed_call.ts";

/** A public key that may be stored. */
export interface CheckedKey {
  /** The fingerprint, by which signatures refer to the key. */
  readonly id: string;
  readonly kind: "pgp" | "plain";
  /** In ASCII armor or PEM. */
  readonly text: string;
  /** The unverified user ID of a PGP key: `omnictl v1.10.4 (linux/amd64) <a@example.com>`. */
  readonly userId: string;
  readonly expiresMs: number;
}

/** The requirements for a key. */
export interface KeyRules {
  readonly nowMs: number;
  readonly maxLifetimeMs: number;
  readonly needsEmail?: boolean;
}

/** Lifetime of a command-line login. @limit Access */
export const USER_KEY_LIFETIME_MS = 8 * 3_600_000;

/** About three times the size of a 4096-bit RSA key with two subkeys. */
const MAX_KEY_CHARACTERS = 16_384;

function refused(reason: string): CodedError {
  return new CodedError("invalidArgument", `Cannot accept the public key: ${reason}`);
}

function checkTimes(fromMs: number, expiresMs: number, { nowMs, maxLifetimeMs }: KeyRules): void {
  if (!Number.isFinite(expiresMs)) throw refused("it must have an expiry time");
  if (expiresMs <= nowMs) throw refused("it has expired; check the clock of the client");
  if (fromMs - nowMs > Math.min(MAX_SKEW_MS, (expiresMs - fromMs) / 2)) {
    throw refused("it is not valid yet; check the clock of the client");
  }
  // Allow one extra minute for clients that round the expiry time.
  if (expiresMs - Math.max(nowMs, fromMs) > maxLifetimeMs + 60_000) {
    const hours = (ms: number): string => `${Number((ms / 3_600_000).toFixed(2))}h`;
    throw refused(
      `it is valid for ${hours(expiresMs - nowMs)}, the maximum is ${hours(maxLifetimeMs)}`,
    );
  }
}

/** Checks a PGP key in ASCII armor. Throws `invalidArgument` with the reason. */
export async function readPgpKey(armoredKey: string, rules: KeyRules): Promise<CheckedKey> {
  if (armoredKey.length > MAX_KEY_CHARACTERS) {
    throw refused(`it has ${armoredKey.length} characters, the maximum is ${MAX_KEY_CHARACTERS}`);
  }
  if (armoredKey.includes("PRIVATE KEY")) throw refused("it is a private key: send the public one");
  const { readKey } = await import("openpgp");
  const or = (reason: string) => (): never => {
    throw refused(reason);
  };
  const key = await readKey({ armoredKey }).catch(or("it is not an ASCII-armored PGP key"));
  if (key.isPrivate()) throw refused("it is a private key: send the public one");
  const fromMs = key.getCreationTime().getTime();
  const date = new Date(Math.max(fromMs, rules.nowMs));
  const { user, selfCertification } = await key.getPrimaryUser(date)
    .catch(or("it has no valid user ID"));
  const expiresMs = fromMs + (selfCertification.keyExpirationTime || Infinity) * 1000;
  checkTimes(fromMs, expiresMs, rules);
  await key.getSigningKey(undefined, date).catch(or("it is revoked, too weak or not for signing"));
  const userId = user.userID?.userID ?? "";
  if (rules.needsEmail === true && !isEmail(/<([^<>]*)>$/.exec(userId)?.[1] ?? userId)) {
    throw refused("its user ID has no e-mail address");
  }
  return { id: key.getFingerprint(), kind: "pgp", text: key.armor(), userId, expiresMs };
}

function findP256Key(pem: string): KeyObject | undefined {
  if (pem.length > MAX_KEY_CHARACTERS || pem.includes("PRIVATE KEY")) return undefined;
  try {
    const key = createPublicKey(pem);
    return key.export({ format: "jwk" }).crv === "P-256" ? key : undefined;
  } catch {
    return undefined;
  }
}

/** Validates an ECDSA P-256 key. Throws `invalidArgument` with the reason. */
export function readPlainKey(
  sent: { readonly pem: string; readonly notBeforeMs: number; readonly notAfterMs: number },
  rules: KeyRules,
): CheckedKey {
  const key = findP256Key(sent.pem);
  if (key === undefined) throw refused("it is not an ECDSA P-256 public key in PEM format");
  checkTimes(sent.notBeforeMs, sent.notAfterMs, rules);
  const { x = "", y = "" } = key.export({ format: "jwk" });
  const point = [Buffer.of(4), Buffer.from(x, "base64url"), Buffer.from(y, "base64url")];
  const id = plainKeyIdOf(Buffer.concat(point));
  return { id, kind: "plain", text: sent.pem, userId: "", expiresMs: sent.notAfterMs };
}
