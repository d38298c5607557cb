// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Limits how often a client may send HTTP/2 PINGs, by the rule of grpc-go servers such as the Talos
 * API: the third early PING closes the connection and all its calls.
 *
 * @module
 */

import { ConnectionFault, Http2Code } from "./frames.ts";

/** The number of early PINGs that are tolerated. */
const ALLOWED_STRIKES = 2;

/** The minimum interval between two PINGs on a connection without open calls. */
const IDLE_INTERVAL_MS = 2 * 3600 * 1000;

/** Counts the early PINGs of one connection. */
export class PingStrikes {
  readonly #intervalMs: number;
  #lastMs = -Infinity;
  #strikes = 0;
  #isExcused = false;

  /** @param intervalMs The minimum interval between two PINGs while a call is open. */
  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Called after headers or data were sent. The next PING is allowed and resets the count. */
  excuse(): void {
    this.#isExcused = true;
  }

  /** Counts a PING. Throws a {@linkcode ConnectionFault} after too many early PINGs. */
  count(nowMs: number, hasCalls: boolean): void {
    const sinceMs = nowMs - this.#lastMs;
    this.#lastMs = nowMs;
    if (this.#isExcused) {
      this.#isExcused = false;
      this.#strikes = 0;
      return;
    }
    if (sinceMs < (hasCalls ? this.#intervalMs : IDLE_INTERVAL_MS)) this.#strikes++;
    if (this.#strikes <= ALLOWED_STRIKES) return;
    throw new ConnectionFault(Http2Code.EnhanceYourCalm, "too_many_pings");
  }
}
