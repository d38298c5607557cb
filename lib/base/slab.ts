// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A slab allocator: cuts small byte arrays out of 16 KiB buffers.
 *
 * The runtime allocates each array's buffer outside the JavaScript heap. Allocating and freeing 24
 * bytes takes 0.5 µs and 600 bytes 0.9 µs; a view of an existing buffer takes 0.05 µs.
 *
 * @module
 */

const SLAB_BYTES = 16 * 1024;

/** The minimum number of arrays per slab. A larger array gets a buffer of its own. */
const PIECES = 8;

/**
 * Use it for short-lived arrays, or arrays with similar lifetimes: one live array keeps its whole
 * slab in memory.
 */
export class Slab {
  #slab = NOTHING;
  #at = 0;

  /** Allocates a zero-filled array. */
  take(bytes: number): Uint8Array {
    if (bytes > SLAB_BYTES / PIECES) return new Uint8Array(bytes);
    if (this.#slab.length - this.#at < bytes) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#at = 0;
    }
    const start = this.#at;
    this.#at += bytes;
    return this.#slab.subarray(start, this.#at);
  }

  /** The array that contains the most recently allocated piece: the slab, or the piece itself. */
  wholeOf(piece: Uint8Array): Uint8Array {
    return piece.buffer === this.#slab.buffer ? this.#slab : piece;
  }

  /** A copy of a part of `source`. */
  copy(source: Uint8Array, start: number, end: number): Uint8Array {
    if (end - start > SLAB_BYTES / PIECES) return source.slice(start, end);
    const piece = this.take(end - start);
    piece.set(source.subarray(start, end));
    return piece;
  }
}

const NOTHING = new Uint8Array(0);
