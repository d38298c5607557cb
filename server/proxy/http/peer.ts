// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An HTTP/1.1 connection of the proxy, to a client or to an upstream server.
 *
 * Output is buffered until the source has no more data. So a header and its body share one TLS
 * record, a watch event is sent at once, and at most one read is buffered.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { readBody } from "../../../lib/rpc/http1/body.ts";
import type { Framing } from "../../../lib/rpc/http1/head.ts";
import { FrameReader } from "../../../lib/rpc/http2/frame_reader.ts";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";

/** More than the 3 MiB that an API server takes in one request. */
const MAX_DROPPED_BYTES = 4 * 1024 * 1024;

const LINE_END = Buffer.from("\r\n");
const LAST_CHUNK = Buffer.from("0\r\n\r\n");

/** A connection that speaks HTTP/1.1. */
export class Peer {
  readonly stream: ByteStream;
  readonly reader: FrameReader;
  readonly #unsent: Uint8Array[] = [];
  /** The destination of the body that is being read. */
  #sink: Peer | undefined;
  #onPassed: (() => void) | undefined;
  #ahead: Promise<boolean> | undefined;

  constructor(stream: ByteStream) {
    this.stream = stream;
    this.reader = new FrameReader({
      read: async (buffer) => {
        if (this.#sink !== undefined) await this.#sink.#flush();
        return await stream.read(buffer);
      },
    });
  }

  /**
   * Waits until the peer has sent data (true) or has disconnected (false). Concurrent calls are
   * allowed, but the reader must not be used until they return.
   */
  hasMore(): Promise<boolean> {
    if (this.#ahead === undefined && this.reader.unreadBytes > 0) return Promise.resolve(true);
    return this.#ahead ??= this.reader.read().catch(() => null).then((count) => {
      this.#ahead = undefined;
      return count !== null;
    });
  }

  /** Sends the headers, and then streams the body from `source`. */
  async pass(head: Uint8Array, source: Peer, framing: Framing): Promise<void> {
    this.#unsent.push(head);
    source.#sink = this;
    try {
      for await (const part of readBody(source.reader, framing)) {
        // Copy the data, because the reader reuses its buffer.
        if (framing !== "chunked") this.#unsent.push(part.slice());
        else {this.#unsent.push(
            Buffer.from(`${part.length.toString(16)}\r\n`),
            part.slice(),
            LINE_END,
          );}
      }
    } finally {
      source.#sink = undefined;
      source.#onPassed?.();
    }
    if (framing === "chunked") this.#unsent.push(LAST_CHUNK);
    await this.#flush();
  }

  /** Half-closes the connection, and discards incoming data until the peer closes too. */
  async finish(): Promise<void> {
    void this.stream.closeWrite().catch(() => {});
    // A body transfer in progress uses the reader until it notices that its destination is closed.
    if (this.#sink !== undefined) await new Promise<void>((resolve) => this.#onPassed = resolve);
    await this.discard();
  }

  /** Discards incoming data until the peer disconnects, or has sent too much. */
  async discard(): Promise<void> {
    for (let dropped = 0; dropped < MAX_DROPPED_BYTES && await this.hasMore();) {
      dropped += this.reader.unreadBytes;
      this.reader.skip(this.reader.unreadBytes);
    }
  }

  #flush(): Promise<void> {
    return writeAll(this.stream, Buffer.concat(this.#unsent.splice(0)));
  }
}
