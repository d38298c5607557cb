// SPDX-License-Identifier: AGPL-3.0-or-later

/** A queue of incoming connections, exposed as a listener that callers iterate over. @module */

import type { IncomingStream } from "../../lib/rpc/stream/stream.ts";

/** A listener that yields a specific subtype of `IncomingStream`. */
export interface QueueListener<T extends IncomingStream> extends AsyncIterable<T> {
  readonly port: number;
  close(): void;
}

/** A queue of incoming connections that have not been accepted yet. */
export interface AcceptQueue<T extends IncomingStream = IncomingStream> {
  /** The consumer's side, which yields the queued connections. */
  readonly listener: QueueListener<T>;
  /** The number of queued connections. */
  readonly length: number;
  /** Adds a connection, or closes it if the listener is closed. */
  push(incoming: T): void;
}

/** Makes a queue; `onClose` runs once, when the listener is closed. */
export function createAcceptQueue<T extends IncomingStream>(
  port: number,
  onClose: () => void,
): AcceptQueue<T> {
  const waiting: T[] = [];
  const takers: ((result: IteratorResult<T>) => void)[] = [];
  let isClosed = false;

  const close = (): void => {
    if (isClosed) return;
    isClosed = true;
    for (const { stream } of waiting.splice(0)) stream.close();
    for (const take of takers.splice(0)) take({ done: true, value: undefined });
    onClose();
  };
  const next = (): Promise<IteratorResult<T>> => {
    const value = waiting.shift();
    if (value !== undefined) return Promise.resolve({ done: false, value });
    if (isClosed) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve) => takers.push(resolve));
  };
  return {
    get length() {
      return waiting.length;
    },
    push(incoming) {
      const take = takers.shift();
      if (isClosed) incoming.stream.close();
      else if (take !== undefined) take({ done: false, value: incoming });
      else waiting.push(incoming);
    },
    listener: {
      port,
      close,
      [Symbol.asyncIterator]: () => ({
        next,
        return: () => {
          close();
          return Promise.resolve({ done: true, value: undefined });
        },
      }),
    },
  };
}
