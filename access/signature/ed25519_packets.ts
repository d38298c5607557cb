// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The little of OpenPGP (RFC 9580) that the clients' keys need for each call: version 4 signatures by
 * Ed25519. A general library takes five times as long, and only by promises.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash, createPublicKey, type KeyObject, sign, verify } from "node:crypto";

const SIGNATURE_TAG = 2;
const PUBLIC_KEY_TAG = 6;
const EDDSA_LEGACY = 22;
const SHA256 = 8;
const HASHES = new Map([[SHA256, "sha256"], [9, "sha384"], [10, "sha512"]]);

/** What stands between the time of a key and its point: algorithm, curve, 263 bits, prefix. */
const BEFORE_POINT = Buffer.from("16092b06010401da470f01010740", "hex");

/** The body of the first packet, if it has the tag and a length of one or two bytes. */
function findBody(bytes: Buffer, tag: number): Buffer | undefined {
  if (bytes.length < 3) return undefined;
  const first = bytes.readUInt8(1);
  const cut = (start: number, length: number): Buffer | undefined =>
    start + length <= bytes.length ? bytes.subarray(start, start + length) : undefined;
  if (bytes[0] === (0x80 | tag << 2)) return cut(2, first);
  if (bytes[0] === (0x81 | tag << 2)) return cut(3, bytes.readUInt16BE(1));
  if (bytes[0] !== (0xc0 | tag) || first > 223) return undefined;
  return first < 192 ? cut(2, first) : cut(3, bytes.readUInt16BE(1) - 0xc000 + 192);
}

/** The primary key of an armored key that was checked before; `undefined` for other algorithms. */
export function findEd25519Key(armored: string): KeyObject | undefined {
  const text = /\n\r?\n([\w+/\s]+)/.exec(armored)?.[1] ?? "";
  const body = findBody(Buffer.from(text, "base64"), PUBLIC_KEY_TAG);
  if (body?.[0] !== 4 || !body.subarray(5, -32).equals(BEFORE_POINT)) return undefined;
  const x = body.subarray(-32).toString("base64url");
  return createPublicKey({ format: "jwk", key: { kty: "OKP", crv: "Ed25519", x } });
}

function digestOf(hash: string, text: Uint8Array, hashed: Buffer): Buffer {
  const trailer = Uint8Array.of(4, 0xff, 0, 0, hashed.length >> 8, hashed.length);
  return createHash(hash).update(Buffer.concat([text, hashed, trailer])).digest();
}

/** Whether a packet is the key's signature of the text; false for any other bytes. */
export function verifyPacket(key: KeyObject, text: Uint8Array, packet: Buffer): boolean {
  const body = findBody(packet, SIGNATURE_TAG);
  // Type 0 signs a document; other types, such as that of the key's own signature, sign no call.
  if (body?.[0] !== 4 || body[1] !== 0 || body[2] !== EDDSA_LEGACY) return false;
  const hash = HASHES.get(body[3] ?? 0);
  const lengthAt = (at: number): number => (body[at] ?? 0) << 8 | (body[at + 1] ?? 0);
  const hashedEnd = 6 + lengthAt(4);
  // Past the unhashed area and the two bytes of the digest.
  let at = hashedEnd + 2 + lengthAt(hashedEnd) + 2;
  const signature = new Uint8Array(64);
  for (const end of [32, 64]) {
    const size = (lengthAt(at) + 7) >> 3;
    if (size > 32) return false;
    signature.set(body.subarray(at + 2, at + 2 + size), end - size);
    at += 2 + size;
  }
  if (hash === undefined || at !== body.length) return false;
  return verify(null, digestOf(hash, text, body.subarray(0, hashedEnd)), key, signature);
}

/** A number as OpenPGP writes it: its length in bits, then its bytes without leading zeros. */
function numberOf(bytes: Uint8Array): number[] {
  const digits = bytes.subarray(Math.max(0, bytes.findIndex((byte) => byte !== 0)));
  const bits = digits.length * 8 - (Math.clz32(digits[0] ?? 0) - 24);
  return [bits >> 8, bits & 0xff, ...digits];
}

/** Makes the packet that signs a text. */
export function signPacket(
  { key, fingerprint }: { readonly key: KeyObject; readonly fingerprint: Uint8Array },
  text: Uint8Array,
  seconds: number,
): Buffer {
  const time = Buffer.alloc(4);
  time.writeUInt32BE(seconds);
  // Length, kind and content of: the time, the key's fingerprint, the key's short ID.
  const area = [[5, 2, ...time], [22, 33, 4, ...fingerprint], [9, 16, ...fingerprint.subarray(12)]]
    .flat();
  const hashed = Buffer.from([4, 0, EDDSA_LEGACY, SHA256, 0, area.length, ...area]);
  const digest = digestOf("sha256", text, hashed);
  const signature = sign(null, digest, key);
  const numbers = [signature.subarray(0, 32), signature.subarray(32)].flatMap(numberOf);
  const body = [...hashed, 0, 0, ...digest.subarray(0, 2), ...numbers];
  return Buffer.from([0xc0 | SIGNATURE_TAG, body.length, ...body]);
}
