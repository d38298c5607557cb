// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client's side of signed calls: making keys, carrying them, signing. @module */

import { Buffer } from "node:buffer";
import { createPrivateKey } from "node:crypto";
import { type Clock, systemClock } from "../../base/clock.ts";
import { CodedError } from "../../base/errors.ts";
import { Metadata } from "../../rpc/grpc/metadata.ts";
import { signPacket } from "./ed25519_packets.ts";
import { COVERED, ENTRIES } from "./signed_call.ts";

/** Signs calls under one name. */
export interface Signer {
  readonly keyId: string;
  /** The metadata of a call with its signature: the option `sign` of a channel. */
  readonly sign: (path: string, metadata: Metadata) => Metadata;
}

/** What PKCS #8 puts before the 32 bytes of an Ed25519 key. */
const PKCS8_HEAD = Buffer.from("302e020100300506032b657004220420", "hex");

/** Name and armored key in such a text; `undefined` for any other text. */
export function decodeServiceKey(text: string): { name: string; privateKey: string } | undefined {
  try {
    const { name, pgp_key: privateKey } = JSON.parse(Buffer.from(text, "base64").toString());
    const isWhole = typeof name === "string" && /^[!-~]+$/.test(name) &&
      typeof privateKey === "string";
    return isWhole ? { name, privateKey } : undefined;
  } catch {
    return undefined;
  }
}

/** Reads a private key. Throws `invalidArgument` unless it is one as `new_key.ts` makes. */
export async function openSigner(
  name: string,
  armoredKey: string,
  clock: Pick<Clock, "nowMs"> = systemClock,
): Promise<Signer> {
  const { readPrivateKey } = await import("openpgp");
  const read = await readPrivateKey({ armoredKey }).catch(() => undefined);
  const packet = read?.keyPacket as { privateParams?: { seed?: Uint8Array } } | undefined;
  const seed = packet?.privateParams?.seed;
  if (read?.getAlgorithmInfo().curve !== "ed25519Legacy" || seed === undefined) {
    throw new CodedError(
      "invalidArgument",
      `Cannot sign as "${name}": the key must be a private Ed25519 key of PGP without a passphrase`,
    );
  }
  const keyId = read.getFingerprint();
  const maker = {
    key: createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, seed]), format: "der", type: "pkcs8" }),
    fingerprint: Buffer.from(keyId, "hex"),
  };
  const sign = (method: string, metadata: Metadata): Metadata => {
    const seconds = Math.floor(clock.nowMs() / 1000);
    const dated = new Metadata([...metadata.toFields(), ENTRIES.timestamp, String(seconds)]);
    const covered = COVERED.map((entry) => [entry, dated.has(entry) ? dated.getAll(entry) : null]);
    const payload = JSON.stringify({ headers: Object.fromEntries(covered), method });
    const packet = signPacket(maker, Buffer.from(payload), seconds).toString("base64");
    const signature = `siderov1 ${name} ${keyId} ${packet}`;
    const fields = [ENTRIES.payload, payload, ENTRIES.signature, signature];
    return new Metadata([...dated.toFields(), ...fields]);
  };
  return { keyId, sign };
}
