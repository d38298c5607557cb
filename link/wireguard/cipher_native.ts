// SPDX-License-Identifier: AGPL-3.0-or-later

/** ChaCha20-Poly1305 and X25519 from the libsodium that the host's package manager updates. @module */

import { type Aead, KEY_SIZE, MAX_MESSAGE_BYTES, TAG_SIZE, writeCounter } from "./primitives.ts";
import type { Curve } from "./x25519.ts";

/** The file names of libsodium 1.0.19 and later, and of 1.0.15 to 1.0.18. */
const LIBSODIUM_NAMES: readonly string[] = ["libsodium.so.26", "libsodium.so.23"];

// deno-fmt-ignore
const SYMBOLS = {
  sodium_init: { parameters: [], result: "i32" },
  crypto_scalarmult: { parameters: ["buffer", "buffer", "buffer"], result: "i32" },
  crypto_scalarmult_base: { parameters: ["buffer", "buffer"], result: "i32" },
  encrypt: {
    name: "crypto_aead_chacha20poly1305_ietf_encrypt",
    parameters: ["buffer", "pointer", "buffer", "u64", "buffer", "u64", "pointer", "buffer", "buffer"],
    result: "i32",
  },
  decrypt: {
    name: "crypto_aead_chacha20poly1305_ietf_decrypt",
    parameters: ["buffer", "pointer", "pointer", "buffer", "u64", "buffer", "u64", "buffer", "buffer"],
    result: "i32",
  },
} as const satisfies Deno.ForeignLibraryInterface;

type Library = Deno.DynamicLibrary<typeof SYMBOLS>;
type Bytes = Uint8Array<ArrayBuffer>;

/**
 * Opens the first of these libraries that loads. Returns `undefined` if none does, or if FFI is not
 * permitted. The library stays open until the thread ends.
 */
export function openLibsodium(
  names: readonly string[] = LIBSODIUM_NAMES,
): { readonly aead: Aead; readonly curve: Curve } | undefined {
  // Other systems also search the working directory for a library.
  if (Deno.build.os !== "linux") return undefined;
  if (Deno.permissions.querySync({ name: "ffi" }).state !== "granted") return undefined;
  for (const name of names) {
    let library: Library;
    try {
      library = Deno.dlopen(name, SYMBOLS);
    } catch {
      continue;
    }
    if (library.symbols.sodium_init() >= 0) {
      return { aead: aeadOf(library), curve: curveOf(library) };
    }
    library.close();
  }
}

function curveOf({ symbols }: Library): Curve {
  return {
    publicKeyOf(privateKey) {
      const publicKey = new Uint8Array(KEY_SIZE);
      symbols.crypto_scalarmult_base(publicKey, privateKey as Bytes);
      return publicKey;
    },
    dh(privateKey, publicKey) {
      const secret = new Uint8Array(KEY_SIZE);
      const code = symbols.crypto_scalarmult(secret, privateKey as Bytes, publicKey as Bytes);
      return code === 0 ? secret : undefined;
    },
  };
}

function aeadOf({ symbols: { encrypt, decrypt } }: Library): Aead {
  const nonce = new Uint8Array(12);
  const opened = new Uint8Array(MAX_MESSAGE_BYTES);
  return {
    seal(out, key, counter, plaintext, additional) {
      writeCounter(nonce, 4, counter);
      // deno-fmt-ignore
      encrypt(
        out as Bytes, null, plaintext as Bytes, BigInt(plaintext.length),
        additional as Bytes, BigInt(additional.length), null, nonce, key as Bytes,
      );
    },
    open(key, counter, sealed, additional) {
      writeCounter(nonce, 4, counter);
      // deno-fmt-ignore
      const code = decrypt(
        opened, null, null, sealed as Bytes, BigInt(sealed.length),
        additional as Bytes, BigInt(additional.length), nonce, key as Bytes,
      );
      if (code === 0) return opened.subarray(0, sealed.length - TAG_SIZE);
    },
  };
}
