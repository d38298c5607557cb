// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Buffers outgoing HTTP/2 frames and sends them in one write.
 *
 * During a write, new frames collect in a second buffer, so a busy connection makes large writes.
 * An idle connection holds no buffer.
 *
 * @module
 */

import { releaseBuffer, takeBuffer } from "../stream/buffers.ts";
import type { ByteStream } from "../stream/stream.ts";
import { TimeBudget } from "../stream/fair_scheduling.ts";

/** The callbacks of an {@linkcode Outbox}. */
export interface OutboxEvents {
  /** A write has completed, so there may be room again. */
  onWritten(): void;
  /** The stream failed; nothing more will be written. */
  onWriteFailed(error: unknown): void;
}

const FIRST_BUFFER_BYTES = 4096;

/** Buffers bytes and writes them in order. */
export class Outbox {
  readonly #stream: ByteStream;
  readonly #events: OutboxEvents;
  /** The buffer being filled. Call {@linkcode reserve}, write to it, then {@linkcode commit}. */
  buffer: Uint8Array = EMPTY;
  /** The number of buffered bytes that were not yet passed to the stream. */
  length = 0;
  /** The offset in {@linkcode buffer} of a frame that can still be extended; -1 for none. */
  openFrameAt = -1;
  #sending: Uint8Array | undefined;
  #sendingAt = 0;
  #sendingEnd = 0;
  #onSettled: (() => void) | undefined;
  readonly #streak = new TimeBudget();
  #scheduled = false;
  #isLazy = false;
  #closed = false;
  #finish: { promise: Promise<void>; resolve: () => void } | undefined;
  #corked = 0;
  /** When the current write began, in milliseconds of `performance.now()`; 0 while none is. */
  writingSinceMs = 0;

  constructor(stream: ByteStream, events: OutboxEvents) {
    this.#stream = stream;
    this.#events = events;
  }

  /** Bytes that the stream has not taken yet. */
  get pendingBytes(): number {
    return this.length + this.#sendingEnd - this.#sendingAt;
  }

  /** Makes room for `bytes` and returns the offset in {@linkcode buffer} to write them to. */
  reserve(bytes: number): number {
    const needed = this.length + bytes;
    if (needed > this.buffer.length) {
      const next = takeBuffer(Math.max(needed, FIRST_BUFFER_BYTES, this.buffer.length * 2));
      next.set(this.buffer.subarray(0, this.length));
      if (this.buffer.length > 0) releaseBuffer(this.buffer);
      this.buffer = next;
    }
    return this.length;
  }

  /**
   * Commits the bytes written up to `end` and schedules a write. `openFrameAt` is the offset of a
   * frame that can still be extended.
   */
  commit(end: number, openFrameAt = -1): void {
    if (this.#closed) return;
    this.length = end;
    this.openFrameAt = openFrameAt;
    this.#isLazy = false;
    if (this.#scheduled || this.#corked > 0 || this.#sending !== undefined) return;
    this.#scheduled = true;
    queueMicrotask(this.#flushScheduled);
  }

  /** Like `commit`, for non-urgent frames. They share a write with other frames of this tick. */
  commitLazily(end: number): void {
    if (this.#closed) return;
    if (this.length > 0 && !this.#isLazy) return this.commit(end);
    this.#isLazy = true;
    this.length = end;
    this.openFrameAt = -1;
    if (this.#corked === 0) this.#flushLater();
  }

  /** Holds writes back until the matching {@linkcode uncork}. */
  cork(): void {
    this.#corked++;
  }

  /** Ends a {@linkcode cork} and writes the buffered bytes. */
  uncork(): void {
    if (--this.#corked > 0) return;
    if (this.#isLazy) this.#flushLater();
    else this.flush();
  }

  /** Writes the buffered bytes. If a write is in progress, they are written after it. */
  flush(): void {
    this.#isLazy = false;
    if (this.#closed || this.#sending !== undefined) return;
    if (this.length === 0) {
      this.#finish?.resolve();
      return;
    }
    this.#sending = this.buffer;
    this.#sendingAt = 0;
    this.#sendingEnd = this.length;
    this.buffer = EMPTY;
    this.length = 0;
    this.openFrameAt = -1;
    this.#write();
  }

  /** Resolves when all buffered bytes are written, or when the outbox is closed. */
  finish(): Promise<void> {
    if (this.#finish === undefined) {
      let resolve = (): void => {};
      const promise = new Promise<void>((settle) => resolve = settle);
      this.#finish = { promise, resolve };
    }
    if (this.#closed) this.#finish.resolve();
    else this.flush();
    return this.#finish.promise;
  }

  /** Drops everything and closes the stream. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.buffer = EMPTY;
    this.length = 0;
    this.openFrameAt = -1;
    this.#finish?.resolve();
    this.#stream.close();
  }

  /**
   * A promise for the end of the write in progress, or `undefined` if there is none. Closing the
   * stream does not end a write: the runtime keeps the socket until the peer reads or disconnects.
   */
  settled(): Promise<void> | undefined {
    if (this.#sending === undefined) return undefined;
    return new Promise((resolve) => this.#onSettled = resolve);
  }

  #flushLater(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    queueMicrotask(() => queueMicrotask(this.#flushScheduled));
  }

  readonly #flushScheduled = (): void => {
    this.#scheduled = false;
    if (this.#corked === 0) this.flush();
  };

  #write(): void {
    const piece = (this.#sending as Uint8Array).subarray(this.#sendingAt, this.#sendingEnd);
    this.writingSinceMs = performance.now();
    this.#stream.write(piece).then(this.#written, this.#failed);
  }

  readonly #written = (count: number): void => {
    this.#sendingAt += count;
    if (this.#closed) return this.#release();
    const turn = this.#streak.yieldAfterIo(count, this.writingSinceMs, performance.now());
    if (turn === undefined) this.#goOn();
    else void turn.then(this.#goOn);
  };

  readonly #goOn = (): void => {
    if (this.#closed) return this.#release();
    if (this.#sendingAt < this.#sendingEnd) return this.#write();
    this.#release();
    this.#corked++;
    this.#events.onWritten();
    this.#corked--;
    if (this.#corked === 0) this.flush();
  };

  readonly #failed = (error: unknown): void => {
    this.#release();
    if (this.#closed) return;
    this.close();
    this.#events.onWriteFailed(error);
  };

  #release(): void {
    if (this.#sending !== undefined) releaseBuffer(this.#sending);
    this.#sending = undefined;
    this.#sendingAt = this.#sendingEnd = 0;
    this.writingSinceMs = 0;
    this.#onSettled?.();
  }
}

const EMPTY = new Uint8Array(0);
