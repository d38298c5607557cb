// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A round-robin queue of the HTTP/2 streams that have data to send, one frame at a time.
 *
 * @module
 */

import { isOverdue } from "../../base/event_loop_lag.ts";
import type { H2Stream, StreamSession } from "./h2_stream.ts";
import { SmallWindow } from "./small_window.ts";

/** The send queue of one connection. */
export class SendQueue {
  readonly #session: StreamSession;
  #streams: H2Stream[] = [];
  /** Since when data has waited for the connection's window; 0 when none does. */
  #blockedSinceMs = 0;
  readonly #smallWindow: SmallWindow;

  constructor(session: StreamSession) {
    this.#session = session;
    this.#smallWindow = new SmallWindow(session, () => this.pump());
  }

  /** Appends a stream, unless it is already queued. */
  add(stream: H2Stream): void {
    if (stream.inLine) return;
    stream.inLine = true;
    this.#streams.push(stream);
  }

  /** Sends data while the connection has room for it. */
  pump(): void {
    const session = this.#session;
    if (session.sendWindow > 0) this.#blockedSinceMs = 0;
    while (this.#streams.length > 0 && session.hasRoom) {
      const stream = this.#streams[0] as H2Stream;
      const { sendWindow } = session;
      if (sendWindow <= 0 && stream.hasQueue) {
        if (this.#blockedSinceMs === 0) this.#blockedSinceMs = performance.now();
        return;
      }
      if (sendWindow < stream.frameBytes && !this.#smallWindow.isWorthwhile(sendWindow)) return;
      this.#streams.shift();
      stream.inLine = false;
      // A stream whose own window is closed leaves the queue until the window opens.
      if (stream.sendFrame()) this.add(stream);
    }
    if (this.#streams.length === 0) this.#blockedSinceMs = 0;
  }

  /** Whether data has waited for the connection's window longer than is allowed. */
  isStalled(nowMs: number): boolean {
    // Cancelled streams leave the queue only in `pump`, and must not count as blocked.
    this.pump();
    const sinceMs = this.#blockedSinceMs;
    return sinceMs > 0 && isOverdue(sinceMs, this.#session.limits.windowStallMs, nowMs);
  }

  /** Removes all streams from the queue. */
  clear(): void {
    this.#streams = [];
    this.#blockedSinceMs = 0;
    this.#smallWindow.stop();
  }
}
