// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adapts byte streams to and from `node:stream`, which `node:tls` requires.
 *
 * The runtime's TLS socket buffers all input without limit, also when nobody reads it and after a
 * damaged record. The backpressure therefore bypasses it, from one adapter to the other.
 *
 * @module
 */

import { Duplex } from "node:stream";
import { CodedError } from "../../base/errors.ts";
import { nextTick } from "../../base/tick.ts";
import { releaseBuffer, takeBuffer } from "./buffers.ts";
import type { ByteStream } from "./stream.ts";
import { writeAll } from "./write_all.ts";

// A TLS record has up to 16 KiB, but an idle connection should not hold a buffer that large.
const READ_BYTES = 2048;

/**
 * The size of a read after this many bytes without a short read. The runtime keeps a buffer as large
 * as its largest chunk, so only bulk transfers use large reads.
 */
function readBytesAfter(bulkBytes: number): number {
  if (bulkBytes < 32 * 1024) return READ_BYTES;
  return bulkBytes < 512 * 1024 ? 16 * 1024 : 64 * 1024;
}

/** Reading pauses while this much plaintext is unread. A chunk counts with its overhead. */
const MAX_UNREAD_BYTES = 128 * 1024;
const CHUNK_OVERHEAD_BYTES = 256;

/** This much input without plaintext is many records, none of which was valid data. */
export const MAX_UNDECRYPTED_BYTES = 256 * 1024;

/** The stream under a TLS socket. */
export interface Carrier extends Duplex {
  /** Called before received bytes are passed on. They wait for the promise, if there is one. */
  admit?: (bytes: number) => Promise<void> | undefined;
}

/** A `node:stream` over a byte stream. Destroying it closes the byte stream. */
export function duplexOf(stream: ByteStream, isBulk = false): Carrier {
  const firstBytes = isBulk ? readBytesAfter(Infinity) : READ_BYTES;
  let bulkBytes = 0;
  let readBytes = firstBytes;
  const pull = async (): Promise<void> => {
    let buffer: Uint8Array | undefined;
    try {
      if (stream.whenReadable !== undefined) await stream.whenReadable();
      buffer = takeBuffer(readBytes);
      const count = await stream.read(buffer);
      if (count === null) {
        duplex.push(null);
        return;
      }
      bulkBytes = count < READ_BYTES ? 0 : bulkBytes + count;
      // A stream that waits without a buffer gains nothing by returning to small reads.
      const leastBytes = stream.whenReadable === undefined ? firstBytes : readBytes;
      readBytes = Math.max(leastBytes, readBytesAfter(bulkBytes));
      const admitted = duplex.admit?.(count);
      if (admitted !== undefined) await admitted;
      // A copy, because the reader may keep what it gets.
      duplex.push(buffer.slice(0, count));
    } catch (error) {
      duplex.destroy(error as Error);
    } finally {
      if (buffer !== undefined) releaseBuffer(buffer);
    }
  };
  const duplex: Carrier = new Duplex({
    allowHalfOpen: true,
    read: () => void pull(),
    write: ({ buffer, byteOffset, byteLength }: Uint8Array, _encoding, done) => {
      // Use a plain Uint8Array: `Buffer.slice` does not copy, and streams hand their slices to
      // others.
      const chunk = new Uint8Array(buffer, byteOffset, byteLength);
      writeAll(stream, chunk).then(() => done(), done);
    },
    final: (done) => {
      stream.closeWrite().then(() => done(), done);
    },
    destroy: (error, done) => {
      stream.close();
      done(error);
    },
  });
  return duplex;
}

/** A byte stream over a TLS socket. */
export class SocketStream implements ByteStream {
  readonly #socket: Duplex;
  readonly #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  #undecryptedBytes = 0;
  #onRoom: (() => void) | undefined;
  #isEnded = false;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(socket: Duplex, carrier: Carrier) {
    this.#socket = socket;
    const finish = (): void => {
      this.#isEnded = true;
      this.#notify();
    };
    carrier.admit = (bytes) => {
      this.#undecryptedBytes += bytes;
      if (this.#undecryptedBytes > MAX_UNDECRYPTED_BYTES) return this.#expectPlaintext();
      if (this.#unreadBytes < MAX_UNREAD_BYTES) return undefined;
      return new Promise((resolve) => this.#onRoom = resolve);
    };
    socket.on("data", (chunk: Uint8Array) => {
      this.#unread.push(chunk);
      this.#unreadBytes += chunk.length + CHUNK_OVERHEAD_BYTES;
      this.#undecryptedBytes = 0;
      this.#notify();
    });
    socket.on("end", finish);
    socket.on("close", finish);
    socket.on("error", (error) => {
      this.#failure = error;
      finish();
    });
  }

  async #expectPlaintext(): Promise<void> {
    // The socket may emit what it has decrypted later in this tick.
    await nextTick();
    if (this.#undecryptedBytes === 0) return;
    const error = new CodedError("unavailable", "The TLS peer sent invalid records");
    this.#socket.destroy(error);
    throw error;
  }

  #take(buffer: Uint8Array): number {
    let count = 0;
    for (let chunk = this.#unread[0]; chunk && count < buffer.length; chunk = this.#unread[0]) {
      const size = Math.min(chunk.length, buffer.length - count);
      buffer.set(size === chunk.length ? chunk : chunk.subarray(0, size), count);
      count += size;
      if (size < chunk.length) this.#unread[0] = chunk.subarray(size);
      else {
        this.#unread.shift();
        this.#unreadBytes -= CHUNK_OVERHEAD_BYTES;
      }
    }
    this.#unreadBytes -= count;
    if (this.#unreadBytes < MAX_UNREAD_BYTES) {
      this.#onRoom?.();
      this.#onRoom = undefined;
    }
    return count;
  }

  #notify(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    for (;;) {
      if (this.#unread.length > 0) return this.#take(buffer);
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#isEnded) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  write(data: Uint8Array): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#socket.write(data, (error) => error ? reject(error) : resolve(data.length));
    });
  }

  closeWrite(): Promise<void> {
    return new Promise((resolve) => this.#socket.end(() => resolve()));
  }

  close(): void {
    this.#unread.length = 0;
    this.#socket.destroy();
  }
}
