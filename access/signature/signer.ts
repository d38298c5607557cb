// SPDX-License-Identifier: AGPL-3.0-or-later

/** Signs API calls on the client side, and decodes service account keys. @module */

import { Buffer } from "node:buffer";
import { createPublicKey } from "node:crypto";
import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { COVERED, ENTRIES, plainKeyIdOf } from "./signed_call.ts";

/** Signs calls under one name. */
export interface Signer {
  readonly keyId: string;
  /** Adds the signature to a call's metadata. Pass it as the `sign` option of a channel. */
  readonly sign: (path: string, metadata: Metadata) => Promise<Metadata>;
}

/** An ECDSA P-256 key, which the protocol calls plain. */
export interface PlainKey {
  readonly id: string;
  /** The private key, in base64. */
  readonly pkcs8: string;
}

const P256 = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

/** Decodes an `OMNI_SERVICE_ACCOUNT_KEY` value; `undefined` if the text is not one. */
export function decodeServiceKey(
  text: string,
): { name: string; privateKey: string; ca?: string } | undefined {
  try {
    const { name, pgp_key: privateKey, ca } = JSON.parse(Buffer.from(text, "base64").toString());
    const isWhole = typeof name === "string" && /^[!-~]+$/.test(name) &&
      typeof privateKey === "string";
    return isWhole ? { name, privateKey, ...typeof ca === "string" && { ca } } : undefined;
  } catch {
    return undefined;
  }
}

/** Loads a private key. Throws `invalidArgument` unless it is an unencrypted Ed25519 PGP key. */
export async function openSigner(
  name: string,
  armoredKey: string,
  clock: Pick<Clock, "nowMs"> = systemClock,
): Promise<Signer> {
  const pgp = await import("openpgp");
  const key = await pgp.readPrivateKey({ armoredKey }).catch(() => undefined);
  if (key?.getAlgorithmInfo().curve !== "ed25519Legacy" || !key.isDecrypted()) {
    throw new CodedError(
      "invalidArgument",
      `Cannot sign as "${name}": the key must be a private PGP key of type Ed25519 without a passphrase`,
    );
  }
  return signerOf(name, key.getFingerprint(), clock, async (binary) =>
    await pgp.sign({
      message: await pgp.createMessage({ binary }),
      signingKeys: key,
      signingKeyIDs: key.getKeyID(),
      detached: true,
      format: "binary",
      // The server decides whether the key has expired; the time of the call is in the payload.
      date: key.getCreationTime(),
    }));
}

/** Loads the private half of an ECDSA P-256 key. Throws `invalidArgument` if it is damaged. */
export async function openPlainSigner(name: string, { id, pkcs8 }: PlainKey): Promise<Signer> {
  const key = await crypto.subtle.importKey("pkcs8", Buffer.from(pkcs8, "base64"), P256, false, [
    "sign",
  ]).catch(() => {
    const message = `Cannot sign as "${name}": the saved key is damaged; log in again`;
    throw new CodedError("invalidArgument", message);
  });
  return signerOf(
    name,
    id,
    systemClock,
    async (text) => new Uint8Array(await crypto.subtle.sign(P256, key, text)),
  );
}

/** Generates an ECDSA P-256 key, which signs without the OpenPGP library. */
export async function generatePlainKey(): Promise<PlainKey & { readonly publicPem: string }> {
  const { publicKey, privateKey } = await crypto.subtle.generateKey(P256, true, ["sign"]);
  const id = plainKeyIdOf(new Uint8Array(await crypto.subtle.exportKey("raw", publicKey)));
  // A command that revokes the key would take such an ID for an option.
  if (id.startsWith("-")) return generatePlainKey();
  const spki = Buffer.from(await crypto.subtle.exportKey("spki", publicKey));
  return {
    id,
    pkcs8: new Uint8Array(await crypto.subtle.exportKey("pkcs8", privateKey)).toBase64(),
    publicPem: String(
      createPublicKey({ key: spki, format: "der", type: "spki" }).export({
        format: "pem",
        type: "spki",
      }),
    ),
  };
}

function signerOf(
  name: string,
  keyId: string,
  clock: Pick<Clock, "nowMs">,
  signBytes: (text: Uint8Array<ArrayBuffer>) => Promise<Uint8Array>,
): Signer {
  const sign = async (method: string, metadata: Metadata): Promise<Metadata> => {
    const seconds = Math.floor(clock.nowMs() / 1000);
    const dated = new Metadata([...metadata.toFields(), ENTRIES.timestamp, String(seconds)]);
    const covered = COVERED.map((entry) => [entry, dated.has(entry) ? dated.getAll(entry) : null]);
    const payload = JSON.stringify({ headers: Object.fromEntries(covered), method });
    const signed = await signBytes(new TextEncoder().encode(payload));
    const signature = `siderov1 ${name} ${keyId} ${Buffer.from(signed).toString("base64")}`;
    const fields = [ENTRIES.payload, payload, ENTRIES.signature, signature];
    return new Metadata([...dated.toFields(), ...fields]);
  };
  return { keyId, sign };
}
