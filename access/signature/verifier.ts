// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks signatures, by the fastest way that a key allows. @module */

import { Buffer } from "node:buffer";
import { createPublicKey, verify } from "node:crypto";
import { findEd25519Key, verifyPacket } from "./ed25519_packets.ts";
import type { CheckedKey } from "./public_key.ts";

/** Whether a signature is that of one key. Only unusual PGP keys answer by a promise. */
export type Verifier = (text: Uint8Array, signature: Buffer) => boolean | Promise<boolean>;

/** Prepares a key for many signatures. */
export function createVerifier(
  { id, kind, text: stored }: Pick<CheckedKey, "id" | "kind" | "text">,
): Verifier {
  if (kind === "plain") {
    const key = createPublicKey(stored);
    return (text, signature) =>
      signature.length === 64 &&
      verify("sha256", text, { key, dsaEncoding: "ieee-p1363" }, signature);
  }
  const primary = findEd25519Key(stored);
  // A signature names its maker by the end of the fingerprint; without that it may be a subkey's.
  const shortId = Buffer.from(id.slice(-16), "hex");
  return (text, signature) =>
    primary !== undefined && signature.includes(shortId)
      ? verifyPacket(primary, text, signature)
      : verifyAnyPgp(stored, text, signature);
}

async function verifyAnyPgp(armoredKey: string, text: Uint8Array, bytes: Buffer): Promise<boolean> {
  const pgp = await import("openpgp");
  try {
    const signature = await pgp.readSignature({ binarySignature: bytes });
    if (signature.packets.length !== 1) return false;
    if (signature.packets[0]?.signatureType !== pgp.enums.signature.binary) return false;
    await pgp.verify({
      message: await pgp.createMessage({ binary: text }),
      signature,
      verificationKeys: await pgp.readKey({ armoredKey }),
      expectSigned: true,
      // The times of call and key are judged before, with room for clocks that differ.
      date: null,
    });
    return true;
  } catch {
    return false;
  }
}
