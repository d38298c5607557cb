// SPDX-License-Identifier: AGPL-3.0-or-later

/** The system time of the server's host. It can jump, unlike the time of the machines and the oracle. @module */

import { type Clock } from "../../../lib/base/clock.ts";
import { CONFIRM_MS } from "../../../lib/base/guarded_clock.ts";
import { listeningFrom } from "../../../lib/base/testing_clock.ts";

/** Reports a jump as the guarded clock of a real server does. */
export class ServerClock implements Clock {
  readonly #real: Clock;
  #offsetMs = 0;
  #lastJump = { ms: 0, realMs: -Infinity };

  constructor(real: Clock) {
    this.#real = real;
  }

  nowMs = (): number => this.#real.nowMs() + this.#offsetMs;

  sleep = (ms: number, signal?: AbortSignal): Promise<void> => this.#real.sleep(ms, signal);

  jumpMs = (): number =>
    this.#real.nowMs() - this.#lastJump.realMs < CONFIRM_MS ? this.#lastJump.ms : 0;

  /** How far it is ahead of the real time. */
  get offsetMs(): number {
    return this.#offsetMs;
  }

  /** Changes the time. Jumps add up until they are confirmed. */
  jump(ms: number): void {
    this.#lastJump = { ms: this.jumpMs() + ms, realMs: this.#real.nowMs() };
    this.#offsetMs += ms;
  }

  /** The clock of a process that starts now. Its listening time begins again with each jump. */
  startProcess(): Clock {
    const startedMs = this.#real.nowMs();
    const { nowMs, sleep, jumpMs } = this;
    const listening = () =>
      listeningFrom(Math.max(startedMs, this.#lastJump.realMs) + this.#offsetMs);
    return { nowMs, sleep, jumpMs, listening };
  }
}
