// SPDX-License-Identifier: AGPL-3.0-or-later

/** Closes an HTTP/2 connection gracefully, so that its last frames reach the peer. @module */

import type { FrameReader } from "./frame_reader.ts";
import type { Outbox } from "./outbox.ts";
import type { ByteStream } from "../stream/stream.ts";
import type { Timer } from "../../base/timers.ts";
import { coarseTimers } from "../stream/timers.ts";

// The limits on time and on discarded input while the last frames travel to the peer.
const LINGER_MS = 1000;
const LINGER_BYTES = 1024 * 1024;

/**
 * Sends the remaining frames and briefly waits for the peer to read them. Closing a socket with
 * unread input would reset the connection and lose those frames.
 */
export class GracefulClose {
  readonly #stream: ByteStream;
  readonly #outbox: Outbox;
  #timer: Timer | undefined;
  #discarded = 0;

  constructor(stream: ByteStream, outbox: Outbox) {
    this.#stream = stream;
    this.#outbox = outbox;
  }

  /** Starts the graceful close. */
  start(): void {
    this.#timer = coarseTimers.after(LINGER_MS, () => this.#outbox.close());
    this.#outbox.finish().then(() => this.#stream.closeWrite()).catch(() => this.#outbox.close());
  }

  /** Discards input that arrives after the close. Returns whether to continue reading. */
  discard(reader: FrameReader): boolean {
    const { unreadBytes } = reader;
    this.#discarded += unreadBytes;
    reader.skip(unreadBytes);
    return this.#timer !== undefined && this.#discarded < LINGER_BYTES;
  }

  /** Cancels the timeout of the graceful close. */
  stop(): void {
    this.#timer?.clear();
  }
}
