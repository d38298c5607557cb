// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Limits how many Talos API sessions start at the same time.
 *
 * Thousands of concurrent starts would all allocate their buffers at once, time out, and start
 * again.
 *
 * @module
 */

import { momentOf, stalledMs, wasMostlyStalled } from "../../lib/base/listening.ts";
import type { Clock } from "../../lib/base/clock.ts";

export interface StartsOptions {
  readonly atOnce: number;
  /** After this listening time a start no longer counts, so that unreachable machines do not block others. */
  readonly timeoutMs: number;
  readonly clock: Clock;
}

/** The place of a start in the queue. */
export interface StartOrder {
  /**
   * Identifies the machine's cluster. The waiting starts of a cluster run together, so that its
   * status is complete early, and is computed a few times instead of once for each member.
   */
  readonly group?: string | undefined;
}

/** The queue of session starts. */
export interface SessionStartLimiter {
  /**
   * Waits for a start slot, or until the signal aborts. Returns an idempotent function that
   * releases the slot.
   */
  begin(signal: AbortSignal, order?: StartOrder): Promise<() => void>;
}

/** A server that lags runs only this share of the starts at once, so that each of them finishes. */
const LAGGING_SHARE = 1 / 4;

/** Creates an empty queue. */
export function createSessionStartLimiter(
  { atOnce, timeoutMs, clock }: StartsOptions,
): SessionStartLimiter {
  const waiting = new StartQueue();
  let running = 0;
  const hasRoom = (): boolean =>
    running < (wasMostlyStalled(momentOf(clock), timeoutMs) ? atOnce * LAGGING_SHARE : atOnce);
  const waitForEnd = async (ended: AbortSignal): Promise<void> => {
    for (let leftMs = timeoutMs; leftMs >= 1 && !ended.aborted;) {
      const sinceMs = clock.nowMs();
      await clock.sleep(leftMs, ended);
      leftMs = Math.min(leftMs, stalledMs(momentOf(clock), sinceMs));
    }
  };
  const take = (): () => void => {
    running++;
    let turn: AbortController | undefined = new AbortController();
    void waitForEnd(turn.signal).then(() => {
      turn = undefined;
      running--;
      for (const wake of waiting.inOrder()) {
        if (!hasRoom()) return;
        wake();
      }
    });
    return () => turn?.abort("the turn is over");
  };
  return {
    begin: (signal, { group } = {}) =>
      new Promise((resolve) => {
        let leave: (() => void) | undefined = undefined;
        const wake = (): void => {
          leave?.();
          signal.removeEventListener("abort", wake);
          resolve(signal.aborted ? () => {} : take());
        };
        if (signal.aborted || hasRoom()) return wake();
        leave = waiting.add(wake, group);
        signal.addEventListener("abort", wake);
      }),
  };
}

/** Lets a start proceed. */
type WaitingStart = () => void;

/** A FIFO queue of batches. A start joins the batch of its group, unless that is being served. */
class StartQueue {
  readonly #batches = new Map<Set<WaitingStart>, string | undefined>();
  readonly #open = new Map<string | undefined, Set<WaitingStart>>();

  /** Returns a function that removes the start. */
  add(start: WaitingStart, group: string | undefined): () => void {
    const batch = this.#open.get(group) ?? new Set();
    this.#batches.set(batch.add(start), group);
    if (group !== undefined) this.#open.set(group, batch);
    return () => {
      batch.delete(start);
      if (batch.size > 0) return;
      this.#batches.delete(batch);
      this.#close(batch, group);
    };
  }

  *inOrder(): Generator<WaitingStart> {
    for (const [batch, group] of this.#batches) {
      // Otherwise the retries of an unreachable cluster would stay at the head of the queue.
      this.#close(batch, group);
      yield* batch;
    }
  }

  #close(batch: Set<WaitingStart>, group: string | undefined): void {
    if (this.#open.get(group) === batch) this.#open.delete(group);
  }
}
