// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * AES-256-GCM for stored records, from the runtime or from the host's libsodium. Both give the same
 * bytes. The runtime creates a stream object for each record, which costs more than the cipher.
 *
 * @module
 */

import { createCipheriv, createDecipheriv } from "node:crypto";
import { bindLibsodium } from "../../base/libsodium.ts";
import { Slab } from "../../base/slab.ts";

export const NONCE_SIZE = 12;
export const TAG_SIZE = 16;
const KEY_SIZE = 32;

/** A sealed text is the ciphertext, followed by the tag. */
export interface Gcm {
  /** Fills `sealed`, which is one tag longer than `plain`. */
  encrypt(key: Uint8Array, nonce: Uint8Array, plain: Uint8Array, sealed: Uint8Array): void;
  /** Returns `undefined` if the key is wrong or the text is damaged. */
  decrypt(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array): Uint8Array | undefined;
}

/** The runtime's cipher. */
export const RUNTIME_GCM: Gcm = {
  encrypt(key, nonce, plain, sealed) {
    const cipher = createCipheriv("aes-256-gcm", key, nonce);
    sealed.set(cipher.update(plain));
    cipher.final();
    sealed.set(cipher.getAuthTag(), plain.length);
  },
  decrypt(key, nonce, sealed) {
    const decipher = createDecipheriv("aes-256-gcm", key, nonce);
    decipher.setAuthTag(sealed.subarray(-TAG_SIZE));
    const plain = decipher.update(sealed.subarray(0, -TAG_SIZE));
    try {
      decipher.final();
    } catch {
      return undefined;
    }
    return new Uint8Array(plain.buffer, plain.byteOffset, plain.byteLength);
  },
};

// deno-fmt-ignore
const SYMBOLS = {
  isAvailable: { name: "crypto_aead_aes256gcm_is_available", parameters: [], result: "i32" },
  encrypt: {
    name: "crypto_aead_aes256gcm_encrypt",
    parameters: ["buffer", "pointer", "buffer", "u64", "pointer", "u64", "pointer", "buffer", "buffer"],
    result: "i32",
  },
  decrypt: {
    name: "crypto_aead_aes256gcm_decrypt",
    parameters: ["buffer", "pointer", "pointer", "buffer", "u64", "pointer", "u64", "buffer", "buffer"],
    result: "i32",
  },
} as const satisfies Deno.ForeignLibraryInterface;

type Bytes = Uint8Array<ArrayBuffer>;

/**
 * libsodium's cipher; `undefined` without the library, or on a CPU without AES instructions. Its
 * plaintexts share buffers, so copy those that are kept.
 */
export function openNativeGcm(): Gcm | undefined {
  const sodium = bindLibsodium(SYMBOLS)?.symbols;
  if (sodium?.isAvailable() !== 1) return undefined;
  const slab = new Slab();
  return {
    encrypt(key, nonce, plain, sealed) {
      requireSizes(key, nonce, sealed.length === plain.length + TAG_SIZE);
      // deno-fmt-ignore
      const code = sodium.encrypt(
        sealed as Bytes, null, plain as Bytes, BigInt(plain.length), null, 0n, null,
        nonce as Bytes, key as Bytes,
      );
      if (code !== 0) throw new Error("Cannot encrypt a record of the state: libsodium failed");
    },
    decrypt(key, nonce, sealed) {
      requireSizes(key, nonce, sealed.length >= TAG_SIZE);
      const plain = slab.take(sealed.length - TAG_SIZE);
      // deno-fmt-ignore
      const code = sodium.decrypt(
        plain as Bytes, null, null, sealed as Bytes, BigInt(sealed.length), null, 0n,
        nonce as Bytes, key as Bytes,
      );
      return code === 0 ? plain : undefined;
    },
  };
}

/** libsodium checks the size of no buffer. */
function requireSizes(key: Uint8Array, nonce: Uint8Array, isTextValid: boolean): void {
  if (key.length === KEY_SIZE && nonce.length === NONCE_SIZE && isTextValid) return;
  throw new RangeError(
    "Cannot encrypt or decrypt a record of the state: its key, nonce or text has an invalid length",
  );
}
