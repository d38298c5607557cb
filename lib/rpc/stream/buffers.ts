// SPDX-License-Identifier: AGPL-3.0-or-later

/** A pool of reusable buffers, so that idle connections hold none. @module */

// From 1 KiB to 256 KiB by powers of two.
const SMALLEST_BITS = 10;
const CLASSES = 9;

// The pool keeps this much per size class. Further buffers are left to the garbage collector.
const KEPT_BYTES_PER_CLASS = 1024 * 1024;

// How long a buffer may stay unused before it is freed.
const UNUSED_MS = 1000;

const free: Uint8Array[][] = Array.from({ length: CLASSES }, () => []);

/** The minimum number of pooled buffers in each class since the last {@linkcode trimBuffers}. */
const fewest = new Array<number>(CLASSES).fill(0);
let trimmedAtMs = 0;

function classOf(bytes: number): number {
  return Math.max(0, 32 - Math.clz32(bytes - 1) - SMALLEST_BITS);
}

/** Returns a buffer of at least `bytes`. Its content is not cleared. */
export function takeBuffer(bytes: number): Uint8Array {
  const kind = classOf(bytes);
  if (kind >= CLASSES) return new Uint8Array(bytes);
  const list = free[kind] as Uint8Array[];
  const buffer = list.pop();
  if (list.length < (fewest[kind] as number)) fewest[kind] = list.length;
  return buffer ?? new Uint8Array(1 << (kind + SMALLEST_BITS));
}

/** Returns a buffer from {@linkcode takeBuffer} to the pool. It must not be used afterwards. */
export function releaseBuffer(buffer: Uint8Array): void {
  const list = free[classOf(buffer.length)];
  if (list === undefined) return;
  if ((list.length + 1) * buffer.length <= KEPT_BYTES_PER_CLASS) list.push(buffer);
}

/**
 * Frees pooled buffers that were not used recently. Sessions call this periodically, so that the
 * pool shrinks after a burst of connections.
 */
export function trimBuffers(nowMs: number): void {
  if (nowMs - trimmedAtMs < UNUSED_MS) return;
  trimmedAtMs = nowMs;
  for (const [kind, list] of free.entries()) {
    list.splice(0, fewest[kind] as number);
    fewest[kind] = list.length;
  }
}
