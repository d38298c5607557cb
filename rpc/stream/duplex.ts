// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adapts byte streams to and from `node:stream`, which `node:tls` requires. @module */

import { Duplex } from "node:stream";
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

/** A `node:stream` over a byte stream. Destroying it closes the byte stream. */
export function duplexOf(stream: ByteStream): Duplex {
  let bulkBytes = 0;
  let readBytes = READ_BYTES;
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
      const leastBytes = stream.whenReadable === undefined ? 0 : readBytes;
      readBytes = Math.max(leastBytes, readBytesAfter(bulkBytes));
      // A copy, because the reader may keep what it gets.
      duplex.push(buffer.slice(0, count));
    } catch (error) {
      duplex.destroy(error as Error);
    } finally {
      if (buffer !== undefined) releaseBuffer(buffer);
    }
  };
  const duplex = new Duplex({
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

/** A byte stream over a `node:stream`. */
export class SocketStream implements ByteStream {
  readonly #socket: Duplex;
  #rest: Uint8Array | undefined;
  #isEnded = false;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(socket: Duplex) {
    this.#socket = socket;
    const finish = (): void => {
      this.#isEnded = true;
      this.#notify();
    };
    socket.on("readable", () => this.#notify());
    socket.on("end", finish);
    socket.on("close", finish);
    socket.on("error", (error) => {
      this.#failure = error;
      finish();
    });
  }

  #notify(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  async read(buffer: Uint8Array): Promise<number | null> {
    for (;;) {
      const chunk: Uint8Array | undefined = this.#rest ?? this.#socket.read() ?? undefined;
      if (chunk !== undefined) {
        const count = Math.min(chunk.length, buffer.length);
        buffer.set(count === chunk.length ? chunk : chunk.subarray(0, count));
        this.#rest = count === chunk.length ? undefined : chunk.subarray(count);
        return count;
      }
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
    this.#socket.destroy();
  }
}
