// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Verifies many MACs under one key: the first MAC of every received handshake message.
 *
 * Anyone can make the device compute that MAC, and BLAKE2s in JavaScript is so slow that a flood
 * would starve the data packets. The verifier therefore switches to hash-wasm, but not at once: that
 * library needs a WebAssembly instance per key, and the lab runs thousands of devices.
 *
 * @module
 */

import { equalBytes } from "@noble/ciphers/utils.js";
import type { IHasher } from "hash-wasm";
import { mac, TAG_SIZE } from "./primitives.ts";

/** The number of MACs after which the WebAssembly instance is created. */
const SWITCH_AFTER = 1000;

/** Verifies keyed BLAKE2s-128 MACs. */
export class MacVerifier {
  readonly #key: Uint8Array;
  #count = 0;
  #hasher: IHasher | undefined;

  constructor(key: Uint8Array) {
    this.#key = key;
  }

  /** Whether the verifier has switched to WebAssembly. */
  get isAccelerated(): boolean {
    return this.#hasher !== undefined;
  }

  /** Whether `expected` is the MAC of a message. */
  verify(message: Uint8Array, expected: Uint8Array): boolean {
    // If the instance cannot be created, the results stay the same; only a flood costs more.
    if (++this.#count === SWITCH_AFTER) this.#accelerate().catch(() => {});
    const actual = this.#hasher?.init().update(message).digest("binary") ?? mac(this.#key, message);
    return equalBytes(actual, expected);
  }

  async #accelerate(): Promise<void> {
    const { createBLAKE2s } = await import("hash-wasm");
    this.#hasher = await createBLAKE2s(TAG_SIZE * 8, this.#key);
  }
}
