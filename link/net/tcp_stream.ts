// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A TCP connection as a {@linkcode ByteStream}.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { ByteStream, IncomingStream } from "../../rpc/stream/stream.ts";
import type { TcpConnection } from "./tcp_connection.ts";
import type { TcpFailure } from "./tcp_host.ts";

const FAILURES: Readonly<Record<TcpFailure, string>> = {
  refused: "connection refused",
  reset: "connection reset by the peer",
  timedOut: "the peer does not answer",
  aborted: "the connection was closed",
};

/** The error of a connection that ended badly. */
export function failureError(action: string, failure: TcpFailure): CodedError {
  return new CodedError("unavailable", `Cannot ${action}: ${FAILURES[failure]}`);
}

interface Waiting<T> {
  readonly data: Uint8Array;
  readonly resolve: (value: T) => void;
  readonly reject: (error: Error) => void;
}

const NOTHING = new Uint8Array(0);

/** A stream together with where it comes from. */
export interface IncomingTcp extends IncomingStream {
  readonly stream: TcpStream;
}

/** A stream and the two callbacks that drive it. */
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

  /** Bytes that a read returns at once. */
  get available(): number {
    return this.#connection.available;
  }

  /** Rejects when the connection has failed. */
  whenReadable(): Promise<void> {
    if (this.available > 0 || this.#connection.isAtEnd || this.#isClosed) return Promise.resolve();
    if (this.#failure !== undefined) return Promise.reject(failureError("read", this.#failure));
    return new Promise((resolve, reject) => {
      this.#reader = { data: NOTHING, resolve: () => resolve(), reject };
    });
  }

  /** Something came in, or room to write appeared. */
  progress(): void {
    this.#progressReading();
    if (this.#writer === undefined || this.#connection.writable <= 0) return;
    const { data, resolve } = this.#writer;
    this.#writer = undefined;
    resolve(this.#connection.write(data));
  }

  /** The connection is gone. */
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
