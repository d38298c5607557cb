// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Receives the request messages of one gRPC call: splits and decompresses them, counts them against
 * memory limits, and queues them for streaming handlers.
 *
 * @module
 */

import { Slab } from "../../base/slab.ts";
import { decompressInChunks, MAX_GROWTH, tryDecompressSync } from "./compression.ts";
import type { CallStream } from "./call_stream.ts";
import { MessageQueue, type QueueOwner } from "../stream/message_queue.ts";
import { type MessageFault, MessageReader, type MessageTarget } from "./message_reader.ts";
import type { MethodType } from "./service.ts";
import { Code } from "./status.ts";

/** The callbacks from a {@linkcode RequestIntake} to its call. */
export interface IntakeEvents {
  /** A request has arrived; it may still wait for its reader. */
  onReceived(): void;
  /** The single request of a call without a request stream has arrived. */
  onRequest(request: Uint8Array): void;
  /** The requests violate the protocol or a limit. */
  onFault(fault: MessageFault): void;
  /** A request cannot be decompressed. */
  onError(error: unknown): void;
}

// Smaller single requests are not counted: the stream limit already bounds their memory.
const HELD_BYTES = 16 * 1024;

/** Only unary requests use this slab: they are short-lived, but a stream may keep its request. */
const unaryRequests = new Slab();

const TOO_MANY: MessageFault = {
  code: Code.ResourceExhausted,
  message:
    "The receive buffer limit was reached: too much incoming gRPC data is waiting to be processed",
};

/** Receives the requests of one call. */
export class RequestIntake implements MessageTarget, QueueOwner<Uint8Array> {
  readonly #stream: CallStream;
  readonly #encoding: string | undefined;
  readonly #events: IntakeEvents;
  /** The queue of a call that takes any number of requests. */
  readonly requests: MessageQueue<Uint8Array> | undefined;
  /** Whether the request that was taken last was compressed. */
  wasCompressed = false;
  #reader: MessageReader | undefined;
  #request: Uint8Array | undefined;
  /**
   * Whether the single request is delivered only at the end of the stream. A server-streaming call
   * starts as soon as its request arrives, as in other servers, because a client may not
   * half-close.
   */
  readonly #awaitsEnd: boolean;
  #sawRequest = false;
  #queuedBytes = 0;
  #heldBytes = 0;
  #owedBytes = 0;
  /** The compressed flag of each queued request. Used only if the call has an encoding. */
  #compressedFlags: boolean[] | undefined;
  /** The decompression in progress. Later messages wait for it. */
  #work: Promise<void> | undefined;
  #over = false;

  constructor(
    stream: CallStream,
    encoding: string | undefined,
    type: MethodType,
    events: IntakeEvents,
  ) {
    this.#stream = stream;
    this.#encoding = encoding;
    this.#events = events;
    this.#awaitsEnd = type === "unary";
    if (type === "client_stream" || type === "bidi_stream") {
      this.requests = new MessageQueue(this);
    }
  }

  /** Whether an incomplete request is buffered. */
  get isPartial(): boolean {
    return this.#reader?.isPartial ?? false;
  }

  /** Handles body bytes of the stream. */
  data(buffer: Uint8Array, start: number, end: number): void {
    const reader = this.#reader ??= new MessageReader(
      this.#stream.session,
      this.#awaitsEnd ? unaryRequests : undefined,
    );
    const fault = reader.feed(buffer, start, end, this);
    if (this.#queuedBytes > this.#stream.session.limits.streamWindowBytes) {
      this.#owedBytes += end - start;
    } else this.#stream.consume(end - start);
    if (fault !== undefined) this.#events.onFault(fault);
  }

  /** Handles the end of the request stream. */
  end(): void {
    if (this.#work === undefined) this.#endNow();
    else this.#pursue(this.#work.then(() => this.#endNow()));
  }

  #endNow(): void {
    if (this.#over) return;
    if (this.isPartial) return this.#fault("The request message is truncated");
    // Free the reader, because the call may continue long after its last request.
    this.#reader = undefined;
    if (this.requests !== undefined) return this.requests.end();
    if (!this.#sawRequest) return this.#fault("The request has no message");
    const request = this.#request;
    this.#request = undefined;
    if (request !== undefined) this.#events.onRequest(request);
  }

  /** Releases all buffered requests when the call has ended. */
  release(): void {
    this.#over = true;
    this.#reader?.release();
    if (this.#heldBytes > 0) this.#stream.session.account.unhold(this.#heldBytes);
    this.#heldBytes = 0;
  }

  onMessage(bytes: Uint8Array, compressed: boolean): void {
    if (this.#work !== undefined) {
      return this.#pursue(this.#work.then(() => this.#take(bytes, compressed)));
    }
    const work = this.#take(bytes, compressed);
    if (work !== undefined) this.#pursue(work);
  }

  /** Handles one request. Returns a promise if it needs asynchronous decompression. */
  #take(bytes: Uint8Array, compressed: boolean): Promise<void> | undefined {
    if (this.#over) return undefined;
    if (!compressed) return void this.#accept(bytes, false);
    if (this.#encoding !== "gzip") {
      return void this.#fault("The message is compressed, but grpc-encoding is not set");
    }
    try {
      const plain = tryDecompressSync(bytes);
      const isUsual = plain !== undefined &&
        plain.length <= this.#stream.session.limits.maxMessageBytes;
      if (!isUsual) return this.#inflate(bytes);
      this.#accept(plain, true);
    } catch (error) {
      this.#events.onError(error);
    }
    return undefined;
  }

  /** Decompresses a highly compressed request, and reserves its maximum size in the meantime. */
  async #inflate(bytes: Uint8Array): Promise<void> {
    const { account, limits } = this.#stream.session;
    const reserved = Math.min(limits.maxMessageBytes, bytes.length * MAX_GROWTH);
    if (!account.hold(reserved)) return this.#events.onFault(TOO_MANY);
    let plain: Uint8Array;
    try {
      plain = await decompressInChunks(bytes, limits.maxMessageBytes);
    } finally {
      account.unhold(reserved);
    }
    this.#accept(plain, true);
  }

  #pursue(work: Promise<void>): void {
    const mine = work
      .catch((error) => {
        if (!this.#over) this.#stream.session.protect(() => this.#events.onError(error));
      })
      .finally(() => {
        if (this.#work === mine) this.#work = undefined;
      });
    this.#work = mine;
  }

  #accept(message: Uint8Array, compressed: boolean): void {
    if (this.#over) return;
    const { requests } = this;
    if (requests !== undefined || message.length >= HELD_BYTES) {
      if (!this.#stream.session.account.hold(message.length)) {
        return this.#events.onFault(TOO_MANY);
      }
      this.#heldBytes += message.length;
    }
    this.#events.onReceived();
    if (requests !== undefined) {
      if (this.#encoding !== undefined) (this.#compressedFlags ??= []).push(compressed);
      this.#queuedBytes += message.length;
      requests.push(message);
    } else if (!this.#sawRequest) {
      this.#sawRequest = true;
      this.wasCompressed = compressed;
      if (this.#awaitsEnd) this.#request = message;
      else this.#events.onRequest(message);
    } else this.#fault("The method accepts only one request message");
  }

  onTaken(bytes: Uint8Array): void {
    this.wasCompressed = this.#compressedFlags?.shift() ?? false;
    this.#queuedBytes -= bytes.length;
    if (!this.#over) {
      this.#stream.session.account.unhold(bytes.length);
      this.#heldBytes -= bytes.length;
    }
    if (this.#owedBytes === 0) return;
    if (this.#queuedBytes > this.#stream.session.limits.streamWindowBytes) return;
    this.#stream.consume(this.#owedBytes);
    this.#owedBytes = 0;
  }

  #fault(message: string): void {
    this.#events.onFault({ code: Code.Internal, message });
  }
}
