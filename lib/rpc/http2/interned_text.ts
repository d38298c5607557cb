// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A cache of frequent HTTP/2 header strings, shared by all connections.
 *
 * Strings are looked up by their encoded bytes, so a cached string is not decoded, validated or
 * allocated again. The table has a fixed size, and a collision replaces the old entry. Never cache
 * secrets: lookup time reveals whether a string is cached.
 *
 * @module
 */

/** A decoded header string and its encoded bytes. */
export interface InternedText {
  readonly wire: Uint8Array;
  readonly coded: boolean;
  readonly isName: boolean;
  readonly text: string;
  /** Whether the string is invalid as a header name or value, according to `isName`. */
  readonly isBad: boolean;
}

const CACHE_SLOTS = 1024;
const MAX_BYTES = 64;

const cache: (InternedText | undefined)[] = new Array(CACHE_SLOTS).fill(undefined);

/**
 * The cache slot of an encoded string, or -1 if the string is too long to cache.
 *
 * @param salt Distinguishes strings with the same bytes that are decoded in different ways.
 */
export function cacheSlotOf(buffer: Uint8Array, start: number, end: number, salt: number): number {
  if (end - start > MAX_BYTES) return -1;
  let hash = 0x811c9dc5 ^ salt;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (buffer[at] as number), 0x01000193);
  return (hash ^ (hash >>> 15)) & (CACHE_SLOTS - 1);
}

/** The string cached in a slot, if its encoding equals `buffer[start…end)`. */
export function findText(
  place: number,
  buffer: Uint8Array,
  start: number,
  end: number,
  coded: boolean,
  isName: boolean,
): InternedText | undefined {
  const found = cache[place];
  if (
    found === undefined || found.coded !== coded || found.isName !== isName ||
    found.wire.length !== end - start
  ) return undefined;
  const { wire } = found;
  for (let at = 0; at < wire.length; at++) if (wire[at] !== buffer[start + at]) return undefined;
  return found;
}

/** Stores a string in its cache slot. */
export function keepText(place: number, text: InternedText): void {
  cache[place] = text;
}
