// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads a byte stream in chunks of a size that the caller chooses. @module */

/** A byte stream in chunks of any size. A chunk is never modified after it was yielded. */
export type Chunks = AsyncIterable<Uint8Array>;

/**
 * A byte stream that reuses or frees its buffers: a chunk is valid only until the next one is requested. New
 * buffers at the speed of a disk would cause a full garbage collection every 30 MiB.
 */
export type BorrowedChunks = AsyncIterable<Uint8Array>;

/** A reader of a byte stream. Disposing the reader closes the stream. */
export interface ChunkReader extends AsyncDisposable {
  /** Fills a buffer and returns the filled part, which is shorter only at the end of the stream. */
  fill(buffer: Uint8Array<ArrayBuffer>): Promise<Uint8Array<ArrayBuffer>>;
  /** The unread remainder of the stream, in its own chunks. */
  rest(): Chunks;
}

const NOTHING = new Uint8Array();

/**
 * Frees the whole buffer of a chunk now. The garbage collector would need a full collection for
 * that, whose cost grows with the fleet.
 */
export function free({ buffer }: Uint8Array): void {
  if (buffer instanceof ArrayBuffer && buffer.byteLength > 0) buffer.transfer(0);
}

/** Creates a reader for a byte stream. */
export function readChunks(chunks: Chunks | BorrowedChunks): ChunkReader {
  const iterator = chunks[Symbol.asyncIterator]();
  let left: Uint8Array = NOTHING;
  return {
    async fill(buffer) {
      for (let filled = 0;;) {
        const count = Math.min(left.length, buffer.length - filled);
        buffer.set(left.subarray(0, count), filled);
        left = left.subarray(count);
        filled += count;
        if (filled === buffer.length) return buffer;
        // The stream may free a borrowed chunk now, and a view of freed memory throws when used.
        left = NOTHING;
        const { done, value } = await iterator.next();
        if (done) return buffer.subarray(0, filled);
        left = value;
      }
    },
    async *rest() {
      yield left;
      yield* { [Symbol.asyncIterator]: () => iterator };
    },
    [Symbol.asyncDispose]: async () => void await iterator.return?.(),
  };
}
