// SPDX-License-Identifier: AGPL-3.0-or-later

/** Signs API calls on the client side, and decodes service account keys. @module */

import { Buffer } from "node:buffer";
import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { COVERED, ENTRIES } from "./signed_call.ts";

/** Signs calls under one name. */
export interface Signer {
  readonly keyId: string;
  /** Adds the signature to a call's metadata. Pass it as the `sign` option of a channel. */
  readonly sign: (path: string, metadata: Metadata) => Promise<Metadata>;
}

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
  const keyId = key.getFingerprint();
  const sign = async (method: string, metadata: Metadata): Promise<Metadata> => {
    const seconds = Math.floor(clock.nowMs() / 1000);
    const dated = new Metadata([...metadata.toFields(), ENTRIES.timestamp, String(seconds)]);
    const covered = COVERED.map((entry) => [entry, dated.has(entry) ? dated.getAll(entry) : null]);
    const payload = JSON.stringify({ headers: Object.fromEntries(covered), method });
    const signed = await pgp.sign({
      message: await pgp.createMessage({ binary: new TextEncoder().encode(payload) }),
      signingKeys: key,
      signingKeyIDs: key.getKeyID(),
      detached: true,
      format: "binary",
      // The server decides whether the key has expired; the time of the call is in the payload.
      date: key.getCreationTime(),
    });
    const packet = Buffer.from(signed).toString("base64");
    const signature = `siderov1 ${name} ${keyId} ${packet}`;
    const fields = [ENTRIES.payload, payload, ENTRIES.signature, signature];
    return new Metadata([...dated.toFields(), ...fields]);
  };
  return { keyId, sign };
}
