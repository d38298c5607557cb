// SPDX-License-Identifier: AGPL-3.0-or-later

/** ChaCha20-Poly1305 from libsodium's WebAssembly build, which runs on every host. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { type Aead, KEY_SIZE, MAX_MESSAGE_BYTES, TAG_SIZE, writeCounter } from "./primitives.ts";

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
/** Plaintext has its own area, because a reply may be encrypted while it is still being read. */
const OPENED_AT = TEXT_AT + MAX_MESSAGE_BYTES + TAG_SIZE;
const WORK_SIZE = OPENED_AT + MAX_MESSAGE_BYTES;

/** Instantiates the library, which takes about 10 MB. */
export async function loadWasmAead(): Promise<Aead> {
  const { default: instantiate } = await import("libsodium");
  const sodium: Sodium = await instantiate({
    getRandomValue: () => crypto.getRandomValues(new Uint32Array(1))[0],
  });
  // Nothing else is allocated, so the library's memory never grows.
  const base = sodium._sodium_init() < 0 ? 0 : sodium._malloc(WORK_SIZE);
  if (base === 0) {
    throw new CodedError("internal", "Cannot initialize libsodium for tunnel encryption");
  }
  const work = sodium.HEAPU8.subarray(base, base + WORK_SIZE).fill(0);
  const text = base + TEXT_AT;
  const copyIn = (key: Uint8Array, counter: number, input: Uint8Array, more: Uint8Array): void => {
    work.set(key, KEY_AT);
    writeCounter(work, NONCE_AT + 4, counter);
    if (more.length > 0) work.set(more, ADDITIONAL_AT);
    work.set(input, TEXT_AT);
  };
  return {
    seal(out, key, counter, plaintext, additional) {
      copyIn(key, counter, plaintext, additional);
      // deno-fmt-ignore
      sodium._crypto_aead_chacha20poly1305_ietf_encrypt(
        text, 0, text, plaintext.length, 0, base + ADDITIONAL_AT, additional.length, 0,
        0, base + NONCE_AT, base + KEY_AT,
      );
      work.fill(0, KEY_AT, KEY_AT + KEY_SIZE);
      out.set(work.subarray(TEXT_AT, TEXT_AT + plaintext.length + TAG_SIZE));
    },
    open(key, counter, sealed, additional) {
      copyIn(key, counter, sealed, additional);
      // deno-fmt-ignore
      const code = sodium._crypto_aead_chacha20poly1305_ietf_decrypt(
        base + OPENED_AT, 0, 0, text, sealed.length, 0, base + ADDITIONAL_AT, additional.length, 0,
        base + NONCE_AT, base + KEY_AT,
      );
      work.fill(0, KEY_AT, KEY_AT + KEY_SIZE);
      if (code === 0) return work.subarray(OPENED_AT, OPENED_AT + sealed.length - TAG_SIZE);
    },
  };
}
