// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A size-limited cache of the encoded bytes of objects.
 *
 * It has two generations. When the young one is full it replaces the old one, which drops the
 * entries that were not used since the last swap. Accesses need no bookkeeping. Both generations
 * are weakly referenced, so an idle process frees the memory.
 *
 * @module
 */

interface Generations<K> {
  young: Map<K, Uint8Array>;
  old: Map<K, Uint8Array> | undefined;
  bytes: number;
}

/** Caches encoded bytes, keyed by the source object. */
export class ByteCache<K> {
  readonly #limit: number;
  #held: WeakRef<Generations<K>> | undefined;

  /** @param limit Bytes of one generation; the cache holds up to twice as many. */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /** Returns the bytes of an object, and calls `make` on a cache miss. */
  get(key: K, make: (key: K) => Uint8Array): Uint8Array {
    let held = this.#held?.deref();
    if (held === undefined) {
      this.#held = new WeakRef(held = { young: new Map(), old: undefined, bytes: 0 });
    }
    const known = held.young.get(key);
    if (known !== undefined) return known;
    const bytes = held.old?.get(key) ?? make(key);
    held.young.set(key, bytes);
    held.bytes += bytes.length;
    if (held.bytes > this.#limit) {
      held.old = held.young;
      held.young = new Map();
      held.bytes = 0;
    }
    return bytes;
  }
}
