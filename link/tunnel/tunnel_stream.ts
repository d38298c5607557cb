// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The main thread's byte stream for a TCP connection that runs in the tunnel's worker thread.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { CREDIT_STEP, STREAM_CREDIT, type ToThread } from "./tunnel_messages.ts";

interface Waiting<T> {
  readonly data: Uint8Array;
  readonly resolve: (value: T) => void;
  readonly reject: (error: Error) => void;
}

/** The channel to the worker thread, shared by all streams. */
export interface ThreadLink {
  post(message: ToThread, transfer: ArrayBuffer[]): void;
  /** Called once, when the application closes a stream. */
  onClosed(handle: number): void;
}

const NOTHING = new Uint8Array(0);

/** A byte stream that is driven by the messages of the worker thread. */
export class ThreadStream implements ByteStream {
  readonly #handle: number;
  readonly #link: ThreadLink;
  readonly #chunks: Uint8Array[] = [];
  #reader: Waiting<number | null> | undefined;
  #writer: Waiting<number> | undefined;
  #credit = STREAM_CREDIT;
  #unreported = 0;
  #isAtEnd = false;
  #isWriteClosed = false;
  #isClosed = false;
  #failure: CodedError | undefined;

  constructor(handle: number, link: ThreadLink) {
    this.#handle = handle;
    this.#link = link;
  }

  onData(bytes: Uint8Array): void {
    this.#chunks.push(bytes);
    this.#wake();
  }

  onCredit(bytes: number): void {
    this.#credit += bytes;
    this.#wake();
  }

  onEnd(): void {
    this.#isAtEnd = true;
    this.#wake();
  }

  onBroken(error: CodedError): void {
    this.#failure ??= error;
    this.#wake();
  }

  whenReadable(): Promise<void> {
    if (this.#isReadable || this.#failure !== undefined) return Promise.resolve();
    return new Promise((resolve, reject) => {
      this.#reader = { data: NOTHING, resolve: () => resolve(), reject };
    });
  }

  read(buffer: Uint8Array): Promise<number | null> {
    if (buffer.length === 0) return Promise.resolve(0);
    if (this.#isClosed) return Promise.resolve(null);
    if (this.#chunks.length > 0) return Promise.resolve(this.#take(buffer));
    if (this.#isAtEnd) return Promise.resolve(null);
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => this.#reader = { data: buffer, resolve, reject });
  }

  write(data: Uint8Array): Promise<number> {
    if (data.length === 0) return Promise.resolve(0);
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#isClosed || this.#isWriteClosed) return Promise.reject(closedError());
    if (this.#credit > 0) return Promise.resolve(this.#give(data));
    return new Promise((resolve, reject) => this.#writer = { data, resolve, reject });
  }

  closeWrite(): Promise<void> {
    if (!this.#isWriteClosed && !this.#isClosed) {
      this.#link.post({ kind: "closeWrite", stream: this.#handle }, []);
    }
    this.#isWriteClosed = true;
    return Promise.resolve();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#chunks.length = 0;
    this.#wake();
    this.#writer?.reject(closedError());
    this.#writer = undefined;
    this.#link.post({ kind: "closeStream", stream: this.#handle }, []);
    this.#link.onClosed(this.#handle);
  }

  get #isReadable(): boolean {
    return this.#chunks.length > 0 || this.#isAtEnd || this.#isClosed;
  }

  #take(buffer: Uint8Array): number {
    const chunks = this.#chunks;
    let length = 0;
    for (let chunk = chunks[0]; chunk !== undefined && length < buffer.length; chunk = chunks[0]) {
      const part = chunk.subarray(0, buffer.length - length);
      buffer.set(part, length);
      length += part.length;
      if (part.length === chunk.length) chunks.shift();
      else chunks[0] = chunk.subarray(part.length);
    }
    this.#unreported += length;
    if (this.#unreported >= CREDIT_STEP && !this.#isAtEnd) {
      this.#link.post({ kind: "credit", stream: this.#handle, bytes: this.#unreported }, []);
      this.#unreported = 0;
    }
    return length;
  }

  #give(data: Uint8Array): number {
    // The `slice` of a Buffer does not copy, and the transfer would detach the caller's memory.
    const bytes = new Uint8Array(data.subarray(0, this.#credit));
    // Read the length first: posting may transfer the buffer, which detaches it.
    const { length } = bytes;
    this.#credit -= length;
    this.#link.post({ kind: "data", stream: this.#handle, bytes }, [bytes.buffer]);
    return length;
  }

  #wake(): void {
    if (this.#reader !== undefined && this.#isReadable) {
      const { data, resolve } = this.#reader;
      this.#reader = undefined;
      resolve(this.#chunks.length > 0 ? this.#take(data) : null);
    }
    if (this.#writer !== undefined && this.#credit > 0) {
      const { data, resolve } = this.#writer;
      this.#writer = undefined;
      resolve(this.#give(data));
    }
    if (this.#failure === undefined) return;
    this.#reader?.reject(this.#failure);
    this.#writer?.reject(this.#failure);
    this.#reader = this.#writer = undefined;
  }
}

function closedError(): CodedError {
  return new CodedError(
    "unavailable",
    "Cannot write: the connection was closed (a TCP connection with a machine in the WireGuard tunnel)",
  );
}
