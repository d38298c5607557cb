// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A queue of stream messages in shared memory, with one writing and one reading thread.
 *
 * @module
 */

/** The messages that the ring carries. */
export type StreamMessage =
  | { readonly kind: "data"; readonly stream: number; readonly bytes: Uint8Array }
  | { readonly kind: "credit"; readonly stream: number; readonly bytes: number };

/** A power of two, so that positions stay valid when their 32-bit counters wrap around. */
const CAPACITY = 256 * 1024;

// The indices of the two counters, which follow the records: the bytes written and read so far.
const WRITTEN = CAPACITY / 4;
const READ = WRITTEN + 1;

// A record is a header of four words and a payload, padded to a multiple of the header's size.
const HEADER_BYTES = 16;
const [KIND, EPOCH, STREAM, COUNT] = [0, 1, 2, 3];
/** The kinds of records. Padding fills the end of the ring if the next record does not fit. */
const [DATA, CREDIT, PADDING] = [0, 1, 2];

/** Allocates the memory of a ring. */
export function ringMemory(): SharedArrayBuffer {
  return new SharedArrayBuffer(CAPACITY + 8);
}

/** One thread's view of a ring. Each message is stored with an epoch, a number of 32 bits. */
export class MessageRing {
  readonly #words: Int32Array;
  readonly #bytes: Uint8Array;

  constructor(memory: SharedArrayBuffer) {
    this.#words = new Int32Array(memory);
    this.#bytes = new Uint8Array(memory);
  }

  /** The position after the last message. */
  get end(): number {
    return Atomics.load(this.#words, WRITTEN);
  }

  /** Appends a copy of a message. Returns false if it does not fit. */
  write(message: StreamMessage, epoch: number): boolean {
    if (message.stream >= 2 ** 32) return false;
    const words = this.#words;
    const isData = message.kind === "data";
    const size = recordSize(isData ? message.bytes.length : 0);
    const { end } = this;
    const left = CAPACITY - offsetOf(end);
    const padding = size > left ? left : 0;
    if (((end - Atomics.load(words, READ)) | 0) + padding + size > CAPACITY) return false;
    if (padding > 0) words[offsetOf(end) / 4 + KIND] = PADDING;
    const offset = offsetOf(end + padding);
    const at = offset / 4;
    words[at + KIND] = isData ? DATA : CREDIT;
    words[at + EPOCH] = epoch;
    words[at + STREAM] = message.stream;
    words[at + COUNT] = isData ? message.bytes.length : message.bytes;
    if (isData) this.#bytes.set(message.bytes, offset + HEADER_BYTES);
    Atomics.store(words, WRITTEN, end + padding + size);
    return true;
  }

  /** Removes the first message, if it lies before the position `end` and has this epoch. */
  read(end: number, epoch: number): StreamMessage | undefined {
    const words = this.#words;
    let position = Atomics.load(words, READ);
    if (position === end) return undefined;
    if (words[offsetOf(position) / 4 + KIND] === PADDING) position += CAPACITY - offsetOf(position);
    const start = offsetOf(position) + HEADER_BYTES;
    const at = offsetOf(position) / 4;
    if (words[at + EPOCH] !== epoch) return undefined;
    const stream = (words[at + STREAM] ?? 0) >>> 0;
    const count = words[at + COUNT] ?? 0;
    const message: StreamMessage = words[at + KIND] === DATA
      ? { kind: "data", stream, bytes: this.#bytes.slice(start, start + count) }
      : { kind: "credit", stream, bytes: count };
    Atomics.store(words, READ, position + recordSize(message.kind === "data" ? count : 0));
    return message;
  }

  /** Resolves at the next {@linkcode wake}. Returns `undefined` if the ring has grown past `end`. */
  wait(end: number): Promise<unknown> | undefined {
    const result = Atomics.waitAsync(this.#words, WRITTEN, end);
    return result.async ? result.value : undefined;
  }

  /** Wakes the reader. */
  wake(): void {
    Atomics.notify(this.#words, WRITTEN);
  }
}

function offsetOf(position: number): number {
  return position & (CAPACITY - 1);
}

function recordSize(payloadBytes: number): number {
  return HEADER_BYTES + Math.ceil(payloadBytes / HEADER_BYTES) * HEADER_BYTES;
}
