// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs in the tunnel's worker thread and relays one TCP connection to and from the main thread.
 *
 * @module
 */

import { nextTick } from "../../lib/base/tick.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";
import type { TcpStream } from "../net/tcp_stream.ts";
import { CREDIT_STEP, errorMessage, type Post, STREAM_CREDIT } from "./tunnel_messages.ts";

/** From this many received bytes on, more are likely to be waiting in the UDP socket. */
const BULK_BYTES = 32 * 1024;

/**
 * Resolves at the end of the current tick. All streams share it, so that their data goes in one
 * batch.
 */
let turn: Promise<void> | undefined;

function endOfTurn(): Promise<void> {
  return turn ??= nextTick().then(() => void (turn = undefined));
}

/** Relays a stream in both directions until the main thread closes it. */
export class HostedStream {
  readonly #handle: number;
  readonly #stream: TcpStream;
  readonly #post: Post;
  readonly #outgoing: Uint8Array[] = [];
  #credit = STREAM_CREDIT;
  #unreported = 0;
  #onCredit: (() => void) | undefined;
  #isWriteClosing = false;
  #isWriting = false;
  #isWriteBroken = false;
  #isClosed = false;

  constructor(handle: number, stream: TcpStream, post: Post) {
    this.#handle = handle;
    this.#stream = stream;
    this.#post = post;
  }

  /** Starts reading from the connection. */
  start(): void {
    void this.#pumpIn();
  }

  write(bytes: Uint8Array): void {
    this.#outgoing.push(bytes);
    this.#startWriting();
  }

  addCredit(bytes: number): void {
    this.#credit += bytes;
    this.#onCredit?.();
  }

  closeWrite(): void {
    this.#isWriteClosing = true;
    this.#startWriting();
  }

  close(): void {
    this.#isClosed = true;
    this.#onCredit?.();
    if (!this.#isWriting || this.#isWriteBroken) this.#stream.close();
  }

  #broken(error: unknown): void {
    if (this.#isClosed) return;
    this.#post({ kind: "broken", stream: this.#handle, error: errorMessage(error) }, []);
  }

  async #pumpIn(): Promise<void> {
    try {
      while (!this.#isClosed) {
        if (this.#credit <= 0) await new Promise<void>((resolve) => this.#onCredit = resolve);
        await this.#stream.whenReadable();
        // The socket's current batch has been handled by now. A long message may go on in the next.
        if (this.#stream.available >= BULK_BYTES) await endOfTurn();
        if (this.#isClosed) return;
        if (this.#stream.available === 0 && this.#credit > 0) {
          return this.#post({ kind: "end", stream: this.#handle }, []);
        }
        await this.#passOn();
      }
    } catch (error) {
      this.#broken(error);
    }
  }

  // A separate method, because the loop would keep the last buffer alive while it waits.
  async #passOn(): Promise<void> {
    const bytes = new Uint8Array(Math.min(this.#stream.available, this.#credit));
    // `#credit` may grow during this await, so it is updated only afterwards.
    const count = await this.#stream.read(bytes) ?? 0;
    this.#credit -= count;
    if (bytes.length > 0) this.#post({ kind: "data", stream: this.#handle, bytes }, [bytes.buffer]);
  }

  #startWriting(): void {
    if (this.#isWriting || this.#isWriteBroken) return;
    this.#pumpOut().catch((error) => {
      this.#isWriteBroken = true;
      this.#outgoing.length = 0;
      if (this.#isClosed) this.#stream.close();
      this.#broken(error);
    });
  }

  async #pumpOut(): Promise<void> {
    this.#isWriting = true;
    while (true) {
      const bytes = this.#outgoing.shift();
      if (bytes !== undefined) {
        await writeAll(this.#stream, bytes);
        this.#unreported += bytes.length;
        if (this.#isClosed || this.#unreported < CREDIT_STEP) continue;
        this.#post({ kind: "credit", stream: this.#handle, bytes: this.#unreported }, []);
        this.#unreported = 0;
      } else if (this.#isWriteClosing) {
        this.#isWriteClosing = false;
        await this.#stream.closeWrite();
      } else {
        // Clear the flag synchronously with the check of the queue: a message can arrive at any
        // await.
        this.#isWriting = false;
        // All data that was written before the close has now been passed to the connection.
        if (this.#isClosed) this.#stream.close();
        return;
      }
    }
  }
}
