// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Web Crypto works on other threads, so the load of the host would decide the order of its results.
 * In a simulation, the synchronous calls of `node:crypto` do that work, and a run repeats exactly.
 *
 * @module
 */

import { createHash, generateKeyPairSync, KeyObject, sign } from "node:crypto";

type KeyAlgorithm = Algorithm & Partial<EcKeyGenParams & RsaHashedKeyGenParams>;

function nameOfHash(hash: AlgorithmIdentifier): string {
  return (typeof hash === "string" ? hash : hash.name).replace("-", "");
}

function bytesOf(data: BufferSource): Uint8Array {
  return ArrayBuffer.isView(data)
    ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : new Uint8Array(data);
}

function generatePair({ name, namedCurve, modulusLength }: KeyAlgorithm) {
  if (namedCurve !== undefined) return generateKeyPairSync("ec", { namedCurve });
  if (modulusLength !== undefined) return generateKeyPairSync("rsa", { modulusLength });
  if (name === "Ed25519") return generateKeyPairSync("ed25519");
  throw new TypeError(`A simulation cannot generate a key for ${name}`);
}

/** The calls that the server makes. `importKey` needs no thread. */
const METHODS = {
  digest: (hash: AlgorithmIdentifier, data: BufferSource): ArrayBuffer =>
    new Uint8Array(createHash(nameOfHash(hash)).update(bytesOf(data)).digest()).buffer,
  generateKey(algorithm: KeyAlgorithm, isExtractable: boolean) {
    const { privateKey, publicKey } = generatePair(algorithm);
    return {
      privateKey: privateKey.toCryptoKey(algorithm, isExtractable, ["sign"]),
      publicKey: publicKey.toCryptoKey(algorithm, true, ["verify"]),
    };
  },
  exportKey: (type: "jwk" | "pkcs8" | "spki", key: CryptoKey) =>
    type === "jwk"
      ? KeyObject.from(key).export({ format: "jwk" })
      : new Uint8Array(KeyObject.from(key).export({ type, format: "der" })).buffer,
  sign(algorithm: KeyAlgorithm, key: CryptoKey, data: BufferSource): ArrayBuffer {
    const { name, hash = algorithm.hash }: KeyAlgorithm = key.algorithm;
    const digest = name === "Ed25519" || hash === undefined ? null : nameOfHash(hash);
    const signer = { key: KeyObject.from(key), dsaEncoding: "ieee-p1363" } as const;
    return new Uint8Array(sign(digest, bytesOf(data), signer)).buffer;
  },
};

/** Replaces these methods of `crypto.subtle` until it is disposed. */
export function runCryptoInline(): Disposable {
  const cleanup = new DisposableStack();
  for (const [name, method] of Object.entries(METHODS)) {
    const call = (...args: unknown[]) => Promise.try(() => Reflect.apply(method, undefined, args));
    Reflect.set(crypto.subtle, name, call);
    cleanup.defer(() => void Reflect.deleteProperty(crypto.subtle, name));
  }
  return cleanup;
}
