// SPDX-License-Identifier: AGPL-3.0-or-later

/** ChaCha20-Poly1305 and X25519 from the libsodium that the host's package manager updates. @module */

import { bindLibsodium } from "../../lib/base/libsodium.ts";
import { type Aead, KEY_SIZE, MAX_MESSAGE_BYTES, TAG_SIZE, writeCounter } from "./primitives.ts";
import type { Curve } from "./x25519.ts";

// deno-fmt-ignore
const SYMBOLS = {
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

/** Returns `undefined` if none of these libraries loads, or if FFI is not permitted. */
export function openLibsodium(
  names?: readonly string[],
): { readonly aead: Aead; readonly curve: Curve } | undefined {
  const library = bindLibsodium(SYMBOLS, names);
  return library && { aead: aeadOf(library), curve: curveOf(library) };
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
