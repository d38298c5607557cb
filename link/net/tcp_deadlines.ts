// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tracks all timeouts of one TCP connection with a single timer. @module */

import { NEVER, type Timer, type TimerQueue } from "../../lib/base/timers.ts";

/** Deadlines, in ms of the clock; `NEVER` when not set. */
export class TcpDeadlines {
  /**
   * The retransmission timeout: all unacknowledged data counts as lost, or the SYN is sent again.
   */
  retransmit = NEVER;
  /** When to send a tail loss probe (RFC 8985). */
  probe = NEVER;
  /** When to check again the segments that were too recent to be marked as lost. */
  reordering = NEVER;
  /** When pacing allows the next segment. */
  pace = NEVER;
  delayedAck = NEVER;
  /** When to probe the peer's zero window. */
  persist = NEVER;
  /** The end of TIME-WAIT, or of the wait for the peer's FIN on a closed connection. */
  linger = NEVER;
  keepalive = NEVER;
  readonly #timer: Timer;

  constructor(timers: TimerQueue, fire: (nowMs: number) => void) {
    this.#timer = timers.create(fire);
  }

  /** Clears the deadlines that apply only while sent data awaits acknowledgement. */
  clearSending(): void {
    this.retransmit =
      this.probe =
      this.reordering =
      this.persist =
        NEVER;
  }

  /** Sets the timer to the earliest deadline. */
  arm(): void {
    this.#timer.set(Math.min(
      this.retransmit,
      this.probe,
      this.reordering,
      this.pace,
      this.delayedAck,
      this.persist,
      this.linger,
      this.keepalive,
    ));
  }

  /** Cancels the timer. */
  stop(): void {
    this.#timer.clear();
  }
}
