// SPDX-License-Identifier: AGPL-3.0-or-later

/** The client side of a streaming gRPC call. @module */

import { CodedError } from "../../base/errors.ts";
import { type CallChannel, type CallEvents, type CallOptions, ClientCall } from "./client_call.ts";
import { ReplyBacklog } from "./reply_backlog.ts";
import { MessageQueue, type QueueOwner } from "../stream/message_queue.ts";

/** A call with streams of messages as bytes. */
export interface RawStream {
  /**
   * Sends a message and resolves when there is room for the next one. Messages after the end are
   * dropped. `compress: false` sends this one plain in a call with the option `compress`.
   */
  send(message: Uint8Array, compress?: boolean): Promise<void>;
  /** Half-closes the stream: no more messages follow. */
  end(): void;
  /** The replies. Iterating throws a `CodedError` if the call fails. */
  readonly messages: AsyncIterableIterator<Uint8Array>;
  /** Whether the call has ended, so that further messages are dropped. */
  readonly ended: boolean;
  /** Cancels the call. */
  cancel(): void;
}

/** Wraps a {@linkcode ClientCall} and queues its replies for one reader. */
export class ClientStream implements RawStream, CallEvents, QueueOwner<Uint8Array> {
  readonly #path: string;
  readonly #windowBytes: number;
  readonly call: ClientCall;
  readonly messages = new MessageQueue<Uint8Array>(this);
  #queuedBytes = 0;
  /** The replies after those in `messages`. It exists only while neither is empty. */
  #backlog: ReplyBacklog | undefined;
  /** The end of the call, while it waits behind the backlog. */
  #end: { readonly error: CodedError | undefined } | undefined;
  #isOpen = false;
  /** Callbacks that wait for the stream to open. */
  #waiters: (() => void)[] | undefined;

  /** @param windowBytes The unread bytes above which backpressure is applied to the peer. */
  constructor(path: string, options: CallOptions, windowBytes: number, channel?: CallChannel) {
    this.#path = path;
    this.#windowBytes = windowBytes;
    this.call = new ClientCall(path, options, this, channel);
  }

  get ended(): boolean {
    return this.call.done;
  }

  async send(message: Uint8Array, compress?: boolean): Promise<void> {
    if (!this.#isOpen) await this.#whenOpen();
    await this.call.send(message, false, compress);
  }

  end(): void {
    if (this.#isOpen) this.call.sendEnd();
    else void this.#whenOpen().then(() => this.call.sendEnd());
  }

  cancel(): void {
    this.call.cancel("cancelled", `Call of ${this.#path} was cancelled`);
  }

  /** Called when the call's HTTP/2 stream has been opened. */
  opened(): void {
    this.#isOpen = true;
    const waiters = this.#waiters;
    this.#waiters = undefined;
    for (const wake of waiters ?? []) wake();
  }

  onMessage(message: Uint8Array): void {
    this.#queuedBytes += message.length;
    this.messages.push(message);
    if (this.#isFull) this.call.pause();
  }

  defer(bytes: Uint8Array, compressed: boolean): boolean {
    if (compressed && this.#queuedBytes > 0) this.#backlog ??= new ReplyBacklog(this.call);
    if (this.#backlog === undefined) return false;
    this.#backlog.push(bytes, compressed);
    if (this.#isFull) this.call.pause();
    return true;
  }

  onEnd(error: CodedError | undefined): void {
    this.opened();
    if (this.#backlog !== undefined) this.#end = { error };
    else if (error === undefined) this.messages.end();
    else this.messages.fail(error);
  }

  onTaken(message: Uint8Array): void {
    this.#queuedBytes -= message.length;
    if (this.#queuedBytes === 0 && this.#backlog !== undefined) this.#refill(this.#backlog);
    if (!this.#isFull) this.call.resume();
  }

  onReturn(): void {
    this.#backlog = undefined;
    this.cancel();
  }

  get #isFull(): boolean {
    return this.#queuedBytes + (this.#backlog?.bytes ?? 0) > this.#windowBytes;
  }

  #refill(backlog: ReplyBacklog): void {
    const next = backlog.take();
    if (next instanceof CodedError) {
      this.messages.fail(next);
      return this.onReturn();
    }
    for (const message of next) this.onMessage(message);
    if (!backlog.isEmpty) return;
    this.#backlog = undefined;
    if (this.#end !== undefined) this.onEnd(this.#end.error);
  }

  #whenOpen(): Promise<void> {
    return new Promise((resolve) => (this.#waiters ??= []).push(resolve));
  }
}
