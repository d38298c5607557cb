// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replies of a stream that stay compressed until its reader needs them. Flow control counts only
 * compressed bytes, and one window of them can expand to a gigabyte.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { ClientCall } from "./client_call.ts";
import { statedSize, tryDecompressAll } from "./compression.ts";

interface Reply {
  readonly bytes: Uint8Array;
  readonly compressed: boolean;
  next?: Reply;
}

/** This size decompresses in about a millisecond. */
const BATCH_BYTES = 256 * 1024;

/** A queue of replies as they arrived. */
export class ReplyBacklog {
  readonly #call: ClientCall;
  #first: Reply | undefined;
  #last: Reply | undefined;
  /** False after a batch has failed, so that no reply is decompressed more than twice. */
  #canBatch: boolean;
  /** The size of the waiting replies. */
  bytes = 0;

  constructor(call: ClientCall) {
    this.#call = call;
    this.#canBatch = call.isGzip;
  }

  get isEmpty(): boolean {
    return this.#first === undefined;
  }

  push(bytes: Uint8Array, compressed: boolean): void {
    const reply = { bytes, compressed };
    if (this.#first === undefined || this.#last === undefined) this.#first = reply;
    else this.#last.next = reply;
    this.#last = reply;
    this.bytes += bytes.length;
  }

  /** Removes and decompresses one or more replies, or returns the error that must end the call. */
  take(): Uint8Array[] | CodedError {
    const first = this.#first;
    if (first === undefined) return [];
    const batch = this.#decompressBatch();
    if (batch !== undefined) return this.#remove(batch);
    const message = first.compressed ? this.#call.decompress(first.bytes) : first.bytes;
    return message instanceof CodedError ? message : this.#remove([message]);
  }

  #decompressBatch(): Uint8Array[] | undefined {
    if (!this.#canBatch) return undefined;
    const batch: Uint8Array[] = [];
    let room = Math.min(BATCH_BYTES, this.#call.maxMessageBytes);
    for (let reply = this.#first; reply?.compressed; reply = reply.next) {
      room -= statedSize(reply.bytes);
      if (room < 0) break;
      batch.push(reply.bytes);
    }
    if (batch.length < 2) return undefined;
    const messages = tryDecompressAll(batch);
    this.#canBatch = messages !== undefined;
    return messages;
  }

  #remove(messages: Uint8Array[]): Uint8Array[] {
    for (let left = messages.length; left > 0 && this.#first !== undefined; left--) {
      this.bytes -= this.#first.bytes.length;
      this.#first = this.#first.next;
    }
    return messages;
  }
}
