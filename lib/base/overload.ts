// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides from the event loop's heartbeats whether the server is overloaded. A burst of work, a
 * single freeze and a slow host are not: the server must be behind for most of a longer time.
 *
 * @module
 */

/** The server in the time before a heartbeat. `backlog`: controllers waited for the CPU. */
export type LoadSample = "keepingUp" | "backlog" | "lagging";

/**
 * The server slows down new machines after its controllers have waited for the CPU for this long,
 * or its event loop has lagged for half as long.
 *
 * @limit Server
 */
const BEHIND_MS = 30_000;

/** The server reports an overload after this time, which is counted in the same way. @limit Server */
const OVERLOADED_MS = 120_000;

/** A server that is behind admits one new machine in this time. @limit Server */
const JOIN_INTERVAL_MS = 10_000;

/** One freeze, such as that of a suspended VM, counts for no longer. */
const MAX_SAMPLE_MS = 10_000;

const WEIGHTS: Readonly<Record<LoadSample, number>> = { keepingUp: -3, backlog: 1, lagging: 2 };

/** A leaky bucket of the time for which the server has been behind. */
export class LoadLevel {
  #behindMs = 0;
  #sinceJoinMs = 0;
  #isOverloaded = false;
  #isBehind = false;

  add(sample: LoadSample, durationMs: number): void {
    const behindMs = this.#behindMs + WEIGHTS[sample] * Math.min(durationMs, MAX_SAMPLE_MS);
    this.#behindMs = Math.min(Math.max(behindMs, 0), OVERLOADED_MS);
    this.#isBehind = sample !== "keepingUp" && behindMs >= BEHIND_MS;
    this.#sinceJoinMs += durationMs;
    this.#isOverloaded = behindMs >= (this.#isOverloaded ? BEHIND_MS : OVERLOADED_MS);
  }

  /** Whether the overload has lasted long enough to be reported. */
  get isOverloaded(): boolean {
    return this.#isOverloaded;
  }

  /** Whether a new machine may join now. If so, it is counted. */
  admitJoin(): boolean {
    if (this.#isBehind && this.#sinceJoinMs < JOIN_INTERVAL_MS) return false;
    this.#sinceJoinMs = 0;
    return true;
  }
}
