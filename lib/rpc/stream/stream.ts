// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The byte stream interface that HTTP/2, HTTP/1.1 and TLS are built on.
 *
 * The runtime's TCP and TLS connections implement it, and so do connections inside the tunnel.
 *
 * @module
 */

/** A duplex stream of bytes with back-pressure. */
export interface ByteStream {
  /**
   * Reads at least one byte into `buffer` and returns how many, or `null` at the end of the stream.
   * One read at a time; the buffer belongs to the stream until the promise settles.
   */
  read(buffer: Uint8Array): Promise<number | null>;
  /**
   * Resolves when a read would not block, so that an idle stream needs no buffer. Optional. Only
   * one wait may be pending, and not during a read.
   */
  whenReadable?(): Promise<void>;
  /**
   * Writes at least one byte of `data` and returns how many; it settles when the peer's side can
   * take more. One write at a time; the data belongs to the stream until the promise settles.
   */
  write(data: Uint8Array): Promise<number>;
  /** Half-closes the stream. Reading can continue. */
  closeWrite(): Promise<void>;
  /** Ends both directions at once; pending reads and writes settle. May be called twice. */
  close(): void;
}

/** An accepted stream and the address of its peer. */
export interface IncomingStream {
  readonly stream: ByteStream;
  /** The peer's address without its port. */
  readonly remoteAddress: string;
  readonly remotePort: number;
}

/** Accepts streams until it is closed; iterating ends when it is. */
export interface StreamListener extends AsyncIterable<IncomingStream> {
  /** The port listened on, never 0. */
  readonly port: number;
  close(): void;
}
