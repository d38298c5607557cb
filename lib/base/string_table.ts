// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A hash map for very large numbers of string keys, with shorter GC pauses than `Map`.
 *
 * V8's `Map` and `Set` intern every string key, and each full GC scans the table of interned
 * strings twice while the program is paused: 10 ms for 600,000 keys. Here keys are not interned.
 *
 * It uses open addressing with linear probing, and a load factor of at most 0.75.
 *
 * @module
 */

const MIN_SLOTS = 8;

/** Shared by all empty tables, because many never get a key. */
const NO_SLOTS = emptySlots<never>(1);
const NO_HASHES = new Int32Array(1);

/** Random per process, so that an attacker cannot prepare colliding keys. */
const SEED = crypto.getRandomValues(new Int32Array(1))[0] ?? 0;

/** Caches the last hash, because a reconcile looks up one ID in dozens of tables. */
let lastKey = "";
let lastHash = hashOf(lastKey);

/** A map from strings to values. */
export class StringTable<V> {
  #keys: (string | undefined)[] = NO_SLOTS;
  #values: (V | undefined)[] = NO_SLOTS;
  /** The hash of each key, so that resizing does not have to hash the keys again. */
  #hashes = NO_HASHES;
  #mask = 0;
  #size = 0;

  /** The number of keys. */
  get size(): number {
    return this.#size;
  }

  /** The value of a key. */
  get(key: string): V | undefined {
    if (this.#size === 0) return undefined;
    if (key !== lastKey) lastHash = hashOf(lastKey = key);
    return this.#values[this.#placeOf(key, lastHash)];
  }

  /** Sets the value of a key. */
  set(key: string, value: V): void {
    if (this.#mask === 0) this.#resize(MIN_SLOTS);
    if (key !== lastKey) lastHash = hashOf(lastKey = key);
    const hash = lastHash;
    const place = this.#placeOf(key, hash);
    this.#values[place] = value;
    if (this.#keys[place] !== undefined) return;
    this.#keys[place] = key;
    this.#hashes[place] = hash;
    this.#size++;
    const places = this.#mask + 1;
    if (4 * this.#size > 3 * places) this.#resize(2 * places);
  }

  /** Removes a key; returns whether it was there. */
  delete(key: string): boolean {
    const place = this.#placeOf(key, hashOf(key));
    if (this.#keys[place] === undefined) return false;
    this.#close(place);
    this.#size--;
    const places = this.#mask + 1;
    if (places > MIN_SLOTS && 8 * this.#size < places) this.#resize(places / 2);
    return true;
  }

  /** All values, in no order. */
  *values(): Iterable<V> {
    for (const [place, key] of this.#keys.entries()) {
      if (key !== undefined) yield this.#values[place] as V;
    }
  }

  /** The slot of a key, or the free slot where it would be inserted. */
  #placeOf(key: string, hash: number): number {
    let place = hash & this.#mask;
    for (let other = this.#keys[place]; other !== undefined; other = this.#keys[place]) {
      if (this.#hashes[place] === hash && other === key) break;
      place = (place + 1) & this.#mask;
    }
    return place;
  }

  /**
   * Clears a slot and shifts later entries back (backward-shift deletion), because a lookup stops
   * at an empty slot.
   */
  #close(place: number): void {
    let gap = place;
    for (
      let at = (gap + 1) & this.#mask;
      this.#keys[at] !== undefined;
      at = (at + 1) & this.#mask
    ) {
      const home = (this.#hashes[at] as number) & this.#mask;
      if (((at - home) & this.#mask) < ((at - gap) & this.#mask)) continue;
      this.#move(at, gap);
      gap = at;
    }
    this.#keys[gap] = undefined;
    this.#values[gap] = undefined;
  }

  #move(from: number, to: number): void {
    this.#keys[to] = this.#keys[from];
    this.#values[to] = this.#values[from];
    this.#hashes[to] = this.#hashes[from] as number;
  }

  #resize(places: number): void {
    const [keys, values, hashes] = [this.#keys, this.#values, this.#hashes];
    this.#keys = emptySlots(places);
    this.#values = emptySlots(places);
    this.#hashes = new Int32Array(places);
    this.#mask = places - 1;
    for (let from = 0; from < keys.length; from++) {
      if (keys[from] === undefined) continue;
      const hash = hashes[from] as number;
      let place = hash & this.#mask;
      while (this.#keys[place] !== undefined) place = (place + 1) & this.#mask;
      this.#keys[place] = keys[from];
      this.#values[place] = values[from];
      this.#hashes[place] = hash;
    }
  }
}

function emptySlots<T>(count: number): (T | undefined)[] {
  return new Array<T | undefined>(count).fill(undefined);
}

/** A seeded 32-bit hash with the mixing steps of MurmurHash3. */
function hashOf(text: string): number {
  let hash = SEED ^ text.length;
  for (let i = 0; i < text.length; i++) {
    let word = Math.imul(text.charCodeAt(i), 0xcc9e2d51);
    word = Math.imul((word << 15) | (word >>> 17), 0x1b873593);
    hash ^= word;
    hash = Math.imul((hash << 13) | (hash >>> 19), 5) + 0xe6546b64 | 0;
  }
  hash ^= hash >>> 16;
  hash = Math.imul(hash, 0x85ebca6b);
  hash ^= hash >>> 13;
  hash = Math.imul(hash, 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}
