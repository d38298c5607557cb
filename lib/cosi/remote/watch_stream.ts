// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends the events of one watch to one gRPC client, with backpressure.
 *
 * The watch does not advance while the client is not reading. If the missed events exceed the
 * backlog (`lib/cosi/state/backlog.ts`), the stream ends with an error.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import { Slicer } from "../../base/slicer.ts";
import { longLoops } from "../state/slices.ts";
import type { StateEvent } from "../state/state.ts";
import type { Watcher } from "../state/watcher.ts";

/** Receives the messages of a stream. A returned promise resolves when it can accept more. */
export interface Sink {
  send(message: Uint8Array): Promise<void> | undefined;
  /** Like `send`, for a message of `size` bytes that is given in several parts. */
  sendParts(parts: readonly Uint8Array[], size: number): Promise<void> | undefined;
}

export interface WatchStreamOptions {
  readonly watcher: Watcher;
  readonly sink: Sink;
  readonly encode: (event: StateEvent) => Uint8Array;
  /** Appends the result of `encode` to `parts`, possibly in several parts, and returns its size. */
  readonly encodeParts: (event: StateEvent, parts: Uint8Array[]) => number;
  /** Whether pending events are combined into one message. */
  readonly aggregated: boolean;
  /** Filters or rewrites an event for a client that cannot see every resource. */
  readonly filter?: ((event: StateEvent) => StateEvent | undefined) | undefined;
  /** Whether an event may be sent at all. */
  readonly accepts: (event: StateEvent) => boolean;
}

/** The maximum size of an aggregated message. Clients still accept this size. */
const MESSAGE_BYTES = 28 << 20;

/** Up to this many events are sent synchronously. Larger batches are sent in time slices. */
const FEW_EVENTS = 64;

/** A change with thousands of watchers must not block the event loop. */
const readyStreams = new Slicer({ sliceMs: 4, atOnce: 16 });

/** Settles when the watch ends; rejects with `resourceExhausted` after an overrun. */
export function streamWatch(options: WatchStreamOptions): Promise<void> {
  return new Promise((resolve, reject) => new WatchStream(options, resolve, reject).wake());
}

class WatchStream {
  readonly #options: WatchStreamOptions;
  readonly #resolve: () => void;
  readonly #reject: (error: unknown) => void;
  #isQueued = false;
  #isDone = false;
  /** Set during an asynchronous send. Ends the wait when the watch is closed or overrun. */
  #interrupt: (() => void) | undefined;

  constructor(
    options: WatchStreamOptions,
    resolve: () => void,
    reject: (error: unknown) => void,
  ) {
    this.#options = options;
    this.#resolve = resolve;
    this.#reject = reject;
    options.watcher.onReady = () => this.wake();
  }

  /** Schedules a send. Called whenever events may be pending or the watch may have ended. */
  wake(): void {
    if (this.#isQueued || this.#isDone) return;
    if (this.#interrupt !== undefined) {
      const { overrun, closed } = this.#options.watcher;
      if (overrun || closed) this.#interrupt();
      return;
    }
    this.#isQueued = true;
    readyStreams.soon(this.#run);
  }

  readonly #run = (): void => {
    this.#isQueued = false;
    try {
      this.#sendPending();
    } catch (error) {
      // An error ends only this stream, not the other queued streams.
      this.#finish(error);
    }
  };

  #sendPending(): void {
    const { watcher, accepts, filter } = this.#options;
    while (!this.#isDone && this.#interrupt === undefined) {
      const events = watcher.take();
      if (events === undefined) {
        if (watcher.closed) this.#finish(undefined);
        return;
      }
      const seen = filter === undefined ? events : events.flatMap((event) => filter(event) ?? []);
      const accepted = seen.every(accepts) ? seen : seen.filter(accepts);
      const last = events[events.length - 1];
      if (last?.type !== "errored") this.#sendAll(accepted);
      else {
        // The error is the only event. Do not wait for the client to read it.
        for (const event of accepted) void this.#send(event);
        this.#finish(
          new CodedError(
            "resourceExhausted",
            "The client that reads the watch was too slow and missed events; start a new watch",
          ),
        );
      }
    }
  }

  /** Sends as many events as possible now, and schedules the rest. */
  #sendAll(events: readonly StateEvent[]): void {
    if (events.length > FEW_EVENTS) return this.#wait(this.#sendMany(events));
    if (this.#options.aggregated && events.length > 1) {
      return this.#wait(this.#sendTogether(events));
    }
    for (let i = 0; i < events.length; i++) {
      const event = events[i];
      const full = event && this.#send(event);
      if (full === undefined) continue;
      const rest = events.slice(i + 1);
      return this.#wait(rest.length === 0 ? full : this.#sendRest(full, rest));
    }
  }

  #send(event: StateEvent): Promise<void> | undefined {
    return this.#options.sink.send(this.#options.encode(event));
  }

  /** Continues when `work` completes, or earlier if the watch is closed or overrun. */
  #wait(work: Promise<void>): void {
    const { promise: late, resolve } = Promise.withResolvers<void>();
    this.#interrupt = resolve;
    Promise.race([work, late]).then(() => {
      this.#interrupt = undefined;
      this.wake();
    }, (error) => this.#finish(error));
  }

  async #sendRest(full: Promise<void>, rest: readonly StateEvent[]): Promise<void> {
    await full;
    if (this.#isUseful()) await this.#sendMany(rest);
  }

  async #sendMany(events: readonly StateEvent[]): Promise<void> {
    if (this.#options.aggregated) return await this.#sendTogether(events);
    const { sink, encodeParts } = this.#options;
    let steps = 0;
    for (const event of events) {
      const parts: Uint8Array[] = [];
      const size = encodeParts(event, parts);
      const pause = sink.sendParts(parts, size) ?? longLoops.step(steps++);
      if (pause === undefined) continue;
      await pause;
      if (!this.#isUseful()) return;
    }
  }

  async #sendTogether(events: readonly StateEvent[]): Promise<void> {
    const { sink, encodeParts } = this.#options;
    let steps = 0;
    let parts: Uint8Array[] = [];
    let size = 0;
    for (const event of events) {
      const count = parts.length;
      const nextSize = encodeParts(event, parts);
      if (size > 0 && size + nextSize > MESSAGE_BYTES) {
        const next = parts.splice(count);
        await sink.sendParts(parts, size);
        if (!this.#isUseful()) return;
        parts = next;
        size = 0;
      }
      size += nextSize;
      const pause = longLoops.step(steps++);
      if (pause !== undefined) await pause;
    }
    if (parts.length > 0 && this.#isUseful()) await sink.sendParts(parts, size);
  }

  /** Whether the watch is still open and has missed no events. */
  #isUseful(): boolean {
    const { overrun, closed } = this.#options.watcher;
    return !overrun && !closed;
  }

  #finish(error: unknown): void {
    if (this.#isDone) return;
    this.#isDone = true;
    const { watcher } = this.#options;
    watcher.onReady = undefined;
    watcher.close();
    if (error === undefined) this.#resolve();
    else this.#reject(error);
  }
}
