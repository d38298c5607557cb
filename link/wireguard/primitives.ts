// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The cryptographic functions of the WireGuard protocol.
 *
 * HKDF, keyed BLAKE2s and XChaCha20 (for cookies) come from the noble libraries. `cipher.ts`
 * encrypts the transport messages, and `mac_verifier.ts` has a faster keyed BLAKE2s for received
 * handshake messages.
 *
 * @module
 */

import { xchacha20poly1305 } from "@noble/ciphers/chacha.js";
import { equalBytes } from "@noble/ciphers/utils.js";
import { blake2s } from "@noble/hashes/blake2.js";
import { hkdf as deriveKey } from "@noble/hashes/hkdf.js";
import { handshakeHash } from "./blake2s.ts";

/** Size of keys and hashes. */
export const KEY_SIZE = 32;
/** Size of an authentication tag and of a MAC. */
export const TAG_SIZE = 16;
/** No datagram is longer. */
export const MAX_MESSAGE_BYTES = 65_536;

/** ChaCha20-Poly1305 whose nonce is four zero bytes and a counter. The caller checks all sizes. */
export interface Aead {
  /** Writes the ciphertext and the tag to `out`. */
  seal(
    out: Uint8Array,
    key: Uint8Array,
    counter: number,
    plaintext: Uint8Array,
    additional: Uint8Array,
  ): void;
  /** Returns the plaintext, which the next `open` overwrites, or `undefined` for a wrong tag. */
  open(
    key: Uint8Array,
    counter: number,
    sealed: Uint8Array,
    additional: Uint8Array,
  ): Uint8Array | undefined;
}

/** BLAKE2s-256 of several pieces. */
export function hash(...pieces: Uint8Array[]): Uint8Array {
  const state = handshakeHash().create();
  for (const piece of pieces) state.update(piece);
  return state.digest();
}

/** Keyed BLAKE2s-128. */
export function mac(key: Uint8Array, message: Uint8Array): Uint8Array {
  return blake2s(message, { key, dkLen: TAG_SIZE });
}

/** Whether `expected` is the keyed BLAKE2s-128 of a message. */
export function isMac(key: Uint8Array, message: Uint8Array, expected: Uint8Array): boolean {
  return equalBytes(mac(key, message), expected);
}

/** WireGuard's KDF is HKDF (RFC 5869) with the chaining key as salt and no context. */
function hkdf(key: Uint8Array, input: Uint8Array, count: number): Uint8Array {
  return deriveKey(handshakeHash(), input, key, undefined, count * KEY_SIZE);
}

/** HKDF with HMAC-BLAKE2s: one output. */
export function kdf1(key: Uint8Array, input: Uint8Array): Uint8Array {
  return hkdf(key, input, 1);
}

/** HKDF with HMAC-BLAKE2s: two outputs. */
export function kdf2(key: Uint8Array, input: Uint8Array): [Uint8Array, Uint8Array] {
  const outputs = hkdf(key, input, 2);
  return [outputs.subarray(0, 32), outputs.subarray(32)];
}

/** HKDF with HMAC-BLAKE2s: three outputs. */
export function kdf3(key: Uint8Array, input: Uint8Array): [Uint8Array, Uint8Array, Uint8Array] {
  const outputs = hkdf(key, input, 3);
  return [outputs.subarray(0, 32), outputs.subarray(32, 64), outputs.subarray(64)];
}

/** Writes a message number of up to 2^53 - 1 as 64 bits, little-endian. */
export function writeCounter(bytes: Uint8Array, offset: number, counter: number): void {
  let low = counter % 0x1_0000_0000;
  let high = (counter - low) / 0x1_0000_0000;
  for (let i = 0; i < 4; i++) {
    bytes[offset + i] = low & 0xff;
    bytes[offset + 4 + i] = high & 0xff;
    low >>>= 8;
    high >>>= 8;
  }
}

/** Encrypts a cookie: XChaCha20-Poly1305 with a random nonce of 24 bytes. */
export function sealCookie(
  key: Uint8Array,
  nonce: Uint8Array,
  cookie: Uint8Array,
  additional: Uint8Array,
): Uint8Array {
  return xchacha20poly1305(key, nonce, additional).encrypt(cookie);
}

/** Decrypts a cookie; `undefined` when the tag is wrong. */
export function openCookie(
  key: Uint8Array,
  nonce: Uint8Array,
  sealed: Uint8Array,
  additional: Uint8Array,
): Uint8Array | undefined {
  try {
    return xchacha20poly1305(key, nonce, additional).decrypt(sealed);
  } catch {
    return undefined;
  }
}
