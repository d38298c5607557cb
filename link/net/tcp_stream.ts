// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A TCP connection as a {@linkcode ByteStream}.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { ByteStream, IncomingStream } from "../../lib/rpc/stream/stream.ts";
import type { TcpConnection } from "./tcp_connection.ts";
import type { TcpFailure } from "./tcp_host.ts";

const FAILURES: Readonly<Record<TcpFailure, string>> = {
  refused: "connection refused",
  reset: "connection reset by the peer",
  timedOut: "the peer does not answer",
  aborted: "the connection was closed",
};

/** Creates the error for an operation on a failed connection. */
export function failureError(action: string, failure: TcpFailure): CodedError {
  return new CodedError("unavailable", `Cannot ${action}: ${FAILURES[failure]}`);
}

interface Waiting<T> {
  readonly data: Uint8Array;
  readonly resolve: (value: T) => void;
  readonly reject: (error: Error) => void;
}

const NOTHING = new Uint8Array(0);

/** An accepted stream with its remote address. */
export interface IncomingTcp extends IncomingStream {
  readonly stream: TcpStream;
}

/** The byte stream of a connection. The stack drives it by calling `progress` and `ended`. */
export class TcpStream implements ByteStream {
  readonly #connection: TcpConnection;
  #reader: Waiting<number | null> | undefined;
  #writer: Waiting<number> | undefined;
  #failure: TcpFailure | undefined;
  #isWriteClosed = false;
  #isClosed = false;

  constructor(connection: TcpConnection) {
    this.#connection = connection;
  }

  /** The number of bytes that can be read without waiting. */
  get available(): number {
    return this.#connection.available;
  }

  /** Resolves when a read would not wait. Rejects if the connection has failed. */
  whenReadable(): Promise<void> {
    if (this.available > 0 || this.#connection.isAtEnd || this.#isClosed) return Promise.resolve();
    if (this.#failure !== undefined) return Promise.reject(failureError("read", this.#failure));
    return new Promise((resolve, reject) => {
      this.#reader = { data: NOTHING, resolve: () => resolve(), reject };
    });
  }

  /** Called when data or a FIN was received, or send buffer space became free. */
  progress(): void {
    this.#progressReading();
    if (this.#writer === undefined || this.#connection.writable <= 0) return;
    const { data, resolve } = this.#writer;
    this.#writer = undefined;
    resolve(this.#connection.write(data));
  }

  /** Called when the connection has ended. */
  ended(reason: TcpFailure | undefined): void {
    this.#progressReading();
    const failure = this.#failure = reason ?? "aborted";
    const [reader, writer] = [this.#reader, this.#writer];
    this.#reader = this.#writer = undefined;
    if (this.#isClosed) reader?.resolve(null);
    else reader?.reject(failureError("read", failure));
    writer?.reject(failureError("write", failure));
  }

  read(buffer: Uint8Array): Promise<number | null> {
    if (buffer.length === 0) return Promise.resolve(0);
    const result = this.#tryRead(buffer);
    if (result !== undefined) return Promise.resolve(result);
    if (this.#failure !== undefined) return Promise.reject(failureError("read", this.#failure));
    return new Promise((resolve, reject) => this.#reader = { data: buffer, resolve, reject });
  }

  write(data: Uint8Array): Promise<number> {
    if (data.length === 0) return Promise.resolve(0);
    if (this.#failure !== undefined || this.#isWriteClosed || this.#isClosed) {
      return Promise.reject(failureError("write", this.#failure ?? "aborted"));
    }
    if (this.#connection.writable > 0) return Promise.resolve(this.#connection.write(data));
    return new Promise((resolve, reject) => this.#writer = { data, resolve, reject });
  }

  closeWrite(): Promise<void> {
    this.#isWriteClosed = true;
    if (this.#failure === undefined) this.#connection.closeWrite();
    return Promise.resolve();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#connection.close();
    this.#reader?.resolve(null);
    this.#writer?.reject(failureError("write", "aborted"));
    this.#reader = this.#writer = undefined;
  }

  #tryRead(buffer: Uint8Array): number | null | undefined {
    if (this.available > 0) return this.#connection.read(buffer);
    return this.#connection.isAtEnd || this.#isClosed ? null : undefined;
  }

  #progressReading(): void {
    if (this.#reader === undefined) return;
    const { data, resolve } = this.#reader;
    const result = this.#tryRead(data);
    if (result === undefined) return;
    this.#reader = undefined;
    resolve(result);
  }
}
