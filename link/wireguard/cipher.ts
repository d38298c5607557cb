// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encrypts WireGuard messages with libsodium: the host's if it loads, and otherwise the WebAssembly
 * build. Neither checks the size of a buffer, so this module does.
 *
 * The runtime's cipher creates a stream object per message, which costs six times as much as
 * encrypting a short message.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { openLibsodium } from "./cipher_native.ts";
import { loadWasmAead } from "./cipher_wasm.ts";
import { type Aead, KEY_SIZE, MAX_MESSAGE_BYTES, TAG_SIZE } from "./primitives.ts";
import { useCurve } from "./x25519.ts";

/** The build of libsodium that a thread uses. */
export type CipherBuild = "native" | "wasm";

const EMPTY = new Uint8Array(0);

let loading: Promise<void> | undefined;
let aead: Aead | undefined;

/** Makes this thread use the host's libsodium, if it loads. Call it while FFI is permitted. */
export function preferNativeCipher(): CipherBuild {
  const native = openLibsodium();
  if (native === undefined) return "wasm";
  aead = native.aead;
  useCurve(native.curve);
  loading = Promise.resolve();
  return "native";
}

/** Loads the WebAssembly build unless this thread has a cipher. Await it before the first message. */
export function loadCipher(): Promise<void> {
  return loading ??= loadWasmAead().then((loaded) => void (aead ??= loaded));
}

function aeadFor(key: Uint8Array, text: Uint8Array, additional: Uint8Array): Aead {
  if (aead === undefined) {
    throw new CodedError("internal", "The WireGuard encryption library is not loaded");
  }
  if (key.length !== KEY_SIZE || additional.length > KEY_SIZE || text.length > MAX_MESSAGE_BYTES) {
    throw new RangeError(
      "Cannot encrypt or decrypt a WireGuard message: its key, hash or payload has an invalid length",
    );
  }
  return aead;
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
  const target = out.subarray(offset);
  if (target.length < plaintext.length + TAG_SIZE) {
    throw new RangeError(
      `Cannot encrypt a WireGuard message of ${plaintext.length} bytes into ${target.length} bytes`,
    );
  }
  aeadFor(key, plaintext, additional).seal(target, key, counter, plaintext, additional);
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
  if (sealed.length < TAG_SIZE || sealed.length > MAX_MESSAGE_BYTES) return undefined;
  return aeadFor(key, sealed, additional).open(key, counter, sealed, additional);
}
