// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * X25519 on raw keys, from the runtime or from the host's libsodium, which is four times as fast.
 * Every peer makes a handshake every two minutes.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createPrivateKey, createPublicKey, diffieHellman, type KeyObject } from "node:crypto";
import { KEY_SIZE } from "./primitives.ts";

/** The functions of the curve. The caller checks all sizes. */
export interface Curve {
  publicKeyOf(privateKey: Uint8Array): Uint8Array;
  /** The shared secret, or `undefined` if the public key is a low-order point. */
  dh(privateKey: Uint8Array, publicKey: Uint8Array): Uint8Array | undefined;
}

// The DER prefixes of an X25519 private key (PKCS #8) and public key (SPKI). The runtime cannot
// import raw keys in any other way.
const PRIVATE_DER = Buffer.from("302e020100300506032b656e04220420", "hex");
const PUBLIC_DER = Buffer.from("302a300506032b656e032100", "hex");

function importPrivate(raw: Uint8Array): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PRIVATE_DER, raw]), format: "der", type: "pkcs8" });
}

/** The runtime's implementation. */
export const RUNTIME_CURVE: Curve = {
  publicKeyOf(privateKey) {
    const der = createPublicKey(importPrivate(privateKey)).export({ format: "der", type: "spki" });
    return Uint8Array.from(der.subarray(PUBLIC_DER.length));
  },
  dh(privateKey, publicKey) {
    try {
      const key = createPublicKey({
        key: Buffer.concat([PUBLIC_DER, publicKey]),
        format: "der",
        type: "spki",
      });
      const secret = diffieHellman({ privateKey: importPrivate(privateKey), publicKey: key });
      let any = 0;
      for (const byte of secret) any |= byte;
      return any === 0 ? undefined : Uint8Array.from(secret);
    } catch {
      // Some versions of the runtime throw for a low-order point, and others return zeros.
      return undefined;
    }
  },
};

let curve = RUNTIME_CURVE;

/** Makes this thread use another implementation. */
export function useCurve(other: Curve): void {
  curve = other;
}

function checked(key: Uint8Array): Uint8Array {
  if (key.length === KEY_SIZE) return key;
  throw new RangeError(`An X25519 key must have ${KEY_SIZE} bytes, not ${key.length}`);
}

/** The public key of a private key. */
export function publicKeyOfPrivate(privateKey: Uint8Array): Uint8Array {
  return curve.publicKeyOf(checked(privateKey));
}

/** The shared secret, or `undefined` if the public key is a low-order point. */
export function dh(privateKey: Uint8Array, publicKey: Uint8Array): Uint8Array | undefined {
  return curve.dh(checked(privateKey), checked(publicKey));
}
