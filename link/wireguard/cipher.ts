// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encrypts WireGuard messages with ChaCha20-Poly1305 from libsodium (WebAssembly).
 *
 * The runtime's cipher creates a stream object per message, which costs six times as much as
 * encrypting a short message. The library uses about 10 MB, so it loads with the first peer.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import { KEY_SIZE, TAG_SIZE, writeCounter } from "./primitives.ts";

/**
 * Arguments are addresses in the library's memory. A 64-bit length is two arguments: the low and
 * the high half.
 */
interface Sodium {
  readonly HEAPU8: Uint8Array;
  _sodium_init(): number;
  _malloc(bytes: number): number;
  _crypto_aead_chacha20poly1305_ietf_encrypt(...args: number[]): number;
  _crypto_aead_chacha20poly1305_ietf_decrypt(...args: number[]): number;
}

/** Offsets in the work area, which holds one message at a time. The additional data is a hash. */
const KEY_AT = 0;
const NONCE_AT = KEY_AT + KEY_SIZE;
const ADDITIONAL_AT = NONCE_AT + 16;
const TEXT_AT = ADDITIONAL_AT + KEY_SIZE;

/** No datagram is longer. */
const MAX_MESSAGE_BYTES = 65_536;

/** Plaintext has its own area, because a reply may be encrypted while it is still being read. */
const OPENED_AT = TEXT_AT + MAX_MESSAGE_BYTES + TAG_SIZE;

const EMPTY = new Uint8Array(0);

let loading: Promise<void> | undefined;
let sodium: Sodium | undefined;
/** The address of the work area. Nothing else is allocated, so the library's memory never grows. */
let base = 0;
let work: Uint8Array = EMPTY;

/** Loads the library, once per thread. It must be loaded before any encryption or decryption. */
export function loadCipher(): Promise<void> {
  return loading ??= load();
}

async function load(): Promise<void> {
  const { default: instantiate } = await import("libsodium");
  const library: Sodium = await instantiate({
    getRandomValue: () => crypto.getRandomValues(new Uint32Array(1))[0],
  });
  const size = OPENED_AT + MAX_MESSAGE_BYTES;
  if (library._sodium_init() < 0 || (base = library._malloc(size)) === 0) {
    throw new CodedError("internal", "Cannot initialize libsodium for tunnel encryption");
  }
  work = library.HEAPU8.subarray(base, base + size).fill(0);
  sodium = library;
}

/** Copies a message into the work area. The nonce is four zero bytes followed by the counter. */
function prepare(key: Uint8Array, counter: number, text: Uint8Array, more: Uint8Array): Sodium {
  if (sodium === undefined) {
    throw new CodedError("internal", "The WireGuard encryption library is not loaded");
  }
  if (key.length !== KEY_SIZE || more.length > KEY_SIZE || text.length > MAX_MESSAGE_BYTES) {
    throw new RangeError(
      "Cannot encrypt or decrypt a WireGuard message: its key, hash or payload has an invalid length",
    );
  }
  work.set(key, KEY_AT);
  writeCounter(work, NONCE_AT + 4, counter);
  if (more.length > 0) work.set(more, ADDITIONAL_AT);
  work.set(text, TEXT_AT);
  return sodium;
}

/** Encrypts into `out` at `offset`: the ciphertext, then the tag. */
export function sealInto(
  out: Uint8Array,
  offset: number,
  key: Uint8Array,
  counter: number,
  plaintext: Uint8Array,
  additional: Uint8Array = EMPTY,
): void {
  const text = base + TEXT_AT;
  // deno-fmt-ignore
  prepare(key, counter, plaintext, additional)._crypto_aead_chacha20poly1305_ietf_encrypt(
    text, 0, text, plaintext.length, 0, base + ADDITIONAL_AT, additional.length, 0,
    0, base + NONCE_AT, base + KEY_AT,
  );
  work.fill(0, KEY_AT, KEY_AT + KEY_SIZE);
  out.set(work.subarray(TEXT_AT, TEXT_AT + plaintext.length + TAG_SIZE), offset);
}

/**
 * Decrypts ciphertext and tag; `undefined` when the tag is wrong. The result is in memory that the
 * next call overwrites.
 */
export function open(
  key: Uint8Array,
  counter: number,
  sealed: Uint8Array,
  additional: Uint8Array = EMPTY,
): Uint8Array | undefined {
  const length = sealed.length - TAG_SIZE;
  if (length < 0 || sealed.length > MAX_MESSAGE_BYTES) return undefined;
  const text = base + TEXT_AT;
  // deno-fmt-ignore
  const code = prepare(key, counter, sealed, additional)._crypto_aead_chacha20poly1305_ietf_decrypt(
    base + OPENED_AT, 0, 0, text, sealed.length, 0, base + ADDITIONAL_AT, additional.length, 0,
    base + NONCE_AT, base + KEY_AT,
  );
  work.fill(0, KEY_AT, KEY_AT + KEY_SIZE);
  return code === 0 ? work.subarray(OPENED_AT, OPENED_AT + length) : undefined;
}
