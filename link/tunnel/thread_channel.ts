// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries messages in one direction between two threads, in order.
 *
 * `postMessage` costs more than the rest of a short message's way through the tunnel. Short data and
 * credit therefore go through a ring in shared memory. All else is posted in batches, and so is
 * whatever finds the ring full. The epoch of a message in the ring is the number of messages that
 * were posted before it, which lets the receiver restore the order.
 *
 * @module
 */

import { nextTick } from "../../lib/base/tick.ts";
import { MessageRing, type StreamMessage } from "./message_ring.ts";

/** Larger buffers are faster to transfer than to copy twice. */
const MAX_COPIED_BYTES = 32 * 1024;

type Message = StreamMessage | { readonly kind: string };

/** What the sending end needs from its thread. */
export interface SenderOptions<M> {
  readonly memory: SharedArrayBuffer;
  /** Posts a batch, which the other thread passes to {@linkcode ChannelReceiver.receive}. */
  post(batch: M[], transfer: ArrayBuffer[]): void;
  /** Runs a callback later. The messages that are sent until then share one wake-up. */
  defer(run: () => void): void;
}

/** Creates the sending end. The buffers in `transfer` may be detached when it returns. */
export function createChannelSender<M extends Message>(
  { memory, post, defer }: SenderOptions<M>,
): (message: M, transfer: ArrayBuffer[]) => void {
  const ring = new MessageRing(memory);
  const batch: M[] = [];
  let epoch = 0;
  let isFlushDue = false;
  const flush = (): void => {
    isFlushDue = false;
    // After a batch, the receiver reads the ring anyway.
    if (batch.length > 0) post(batch.splice(0), []);
    else ring.wake();
  };
  return (message, transfer) => {
    if (!isShort(message) || !ring.write(message, epoch)) {
      batch.push(message);
      epoch = (epoch + 1) | 0;
      const isLarge = transfer.some(({ byteLength }) => byteLength > MAX_COPIED_BYTES);
      if (isLarge) return post(batch.splice(0), transfer);
    }
    if (isFlushDue) return;
    isFlushDue = true;
    defer(flush);
  };
}

function isShort(message: Message): message is StreamMessage {
  if (!("bytes" in message)) return false;
  return message.kind === "credit" ||
    (message.kind === "data" && message.bytes.length <= MAX_COPIED_BYTES);
}

/** The receiving end. It calls the handler with each message until it is closed. */
export class ChannelReceiver<M> {
  readonly #ring: MessageRing;
  readonly #handle: (message: M | StreamMessage) => void;
  #epoch = 0;
  #isClosed = false;

  constructor(memory: SharedArrayBuffer, handle: (message: M | StreamMessage) => void) {
    this.#ring = new MessageRing(memory);
    this.#handle = handle;
    void this.#watch();
  }

  /** Handles a posted batch, and the messages in the ring before, between and after its own. */
  receive(batch: readonly M[]): void {
    const { end } = this.#ring;
    for (const message of batch) {
      this.#drain(end);
      if (this.#isClosed) return;
      this.#epoch = (this.#epoch + 1) | 0;
      this.#handle(message);
    }
    this.#drain(end);
  }

  close(): void {
    this.#isClosed = true;
    this.#ring.wake();
  }

  async #watch(): Promise<void> {
    let end = 0;
    while (!this.#isClosed) {
      // Yield even if more has arrived, so that a fast sender cannot occupy this thread.
      await (this.#ring.wait(end) ?? nextTick());
      end = this.#ring.end;
      this.#drain(end);
    }
  }

  #drain(end: number): void {
    while (!this.#isClosed) {
      const message = this.#ring.read(end, this.#epoch);
      if (message === undefined) return;
      this.#handle(message);
    }
  }
}
