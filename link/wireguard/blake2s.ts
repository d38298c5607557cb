// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * BLAKE2s-256 for the handshake, in the form that noble's HKDF takes.
 *
 * A handshake creates about fifty hashers, and creating one of noble's costs more than the hashing.
 * A thread with many handshakes therefore switches to one shared instance of hash-wasm.
 *
 * @module
 */

import { blake2s } from "@noble/hashes/blake2.js";
import { type CHash, clean, createHasher, type Hash } from "@noble/hashes/utils.js";
import type { IHasher } from "hash-wasm";

/** The number of uses, about a hundred handshakes, after which hash-wasm is loaded. */
const SWITCH_AFTER = 1000;

let [current, uses] = [blake2s as CHash, 0];

/** The hash function to use now. */
export function handshakeHash(): CHash {
  // If the instance cannot be created, the results stay the same.
  if (++uses === SWITCH_AFTER) loadWasmHash().then((loaded) => current = loaded, () => {});
  return current;
}

/** Instantiates hash-wasm's BLAKE2s. */
export async function loadWasmHash(): Promise<CHash> {
  const { createBLAKE2s } = await import("hash-wasm");
  const shared = await createBLAKE2s(8 * blake2s.outputLen);
  return createHasher(() => new DeferredHash(shared));
}

/** Collects its input, so that any number of hashes in progress can share one instance. */
class DeferredHash implements Hash<DeferredHash> {
  readonly blockLen = blake2s.blockLen;
  readonly outputLen = blake2s.outputLen;
  readonly canXOF = false;
  readonly #shared: IHasher;
  #pieces: Uint8Array[] = [];

  constructor(shared: IHasher) {
    this.#shared = shared;
  }

  update(piece: Uint8Array): this {
    // A copy, because the caller may overwrite its buffer.
    if (piece.length > 0) this.#pieces.push(new Uint8Array(piece));
    return this;
  }

  digest(): Uint8Array<ArrayBuffer> {
    this.#shared.init();
    for (const piece of this.#pieces) this.#shared.update(piece);
    this.destroy();
    return this.#shared.digest("binary") as Uint8Array<ArrayBuffer>;
  }

  digestInto(out: Uint8Array): void {
    const digest = this.digest();
    out.set(digest);
    clean(digest);
  }

  destroy(): void {
    clean(...this.#pieces.splice(0));
  }

  _cloneInto(to = new DeferredHash(this.#shared)): DeferredHash {
    to.destroy();
    to.#pieces = this.#pieces.map((piece) => piece.slice());
    return to;
  }

  clone(): DeferredHash {
    return this._cloneInto();
  }
}
