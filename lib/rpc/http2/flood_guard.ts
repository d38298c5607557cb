// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Counts HTTP/2 frames that are cheap for a peer to send, and closes the connection on a flood.
 *
 * @module
 */

import { ConnectionFault, Http2Code } from "./frames.ts";

/** The kinds of frames that are counted. */
export const Flood = {
  Reset: 0,
  Settings: 1,
  Ping: 2,
  Ignored: 3,
  Empty: 4,
  SmallWindow: 5,
} as const;

const NAMES = ["reset", "SETTINGS", "PING", "ignored", "empty", "small WINDOW_UPDATE"];
const PERIOD_MS = 10_000;

// The clock is read once per this many frames, so that many may be counted in the wrong period.
const FRAMES_PER_CLOCK_CHECK = 64;

/** The frame counters of one connection, reset every ten seconds. */
export class FloodGuard {
  readonly #limits: readonly number[];
  readonly #counts = [0, 0, 0, 0, 0, 0];
  readonly #nowMs: () => number;
  #periodStartMs: number;

  /**
   * @param limits The maximum count of each kind in ten seconds, in the order of {@linkcode Flood}.
   * @param nowMs A clock in milliseconds.
   */
  constructor(limits: readonly number[], nowMs: () => number = () => performance.now()) {
    this.#limits = limits;
    this.#nowMs = nowMs;
    this.#periodStartMs = nowMs();
  }

  /** Counts a frame. Throws a {@linkcode ConnectionFault} if the limit is exceeded. */
  count(kind: number): void {
    const count = (this.#counts[kind] as number) + 1;
    this.#counts[kind] = count;
    const isTooMany = count > (this.#limits[kind] as number);
    if (!isTooMany && count % FRAMES_PER_CLOCK_CHECK !== 0) return;
    const now = this.#nowMs();
    if (now - this.#periodStartMs > PERIOD_MS) {
      this.#periodStartMs = now;
      this.#counts.fill(0);
      this.#counts[kind] = 1;
      return;
    }
    if (!isTooMany) return;
    throw new ConnectionFault(Http2Code.EnhanceYourCalm, `Too many ${NAMES[kind]} frames`);
  }

  /** Resets one counter. */
  forgive(kind: number): void {
    this.#counts[kind] = 0;
  }
}
