// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A virtual clock for tests: time advances only when the test says so, and hours pass instantly.
 *
 * @module
 */

import { setImmediate } from "node:timers";
import type { Listening } from "./listening.ts";
import type { Clock } from "./clock.ts";

interface Event {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

/** A clock that advances only when the test advances it. */
export interface VirtualClock extends Clock {
  /** Schedules a callback at a virtual time. */
  at(atMs: number, run: () => void): void;
  /**
   * Runs scheduled events until a promise settles. Throws if no events remain or `limitMs` has
   * passed.
   */
  until<T>(promise: Promise<T>, limitMs?: number): Promise<T>;
  /** Advances the time, and runs the events that become due. */
  pass(ms: number): Promise<void>;
}

/** Yields to the event loop, so that pending promise callbacks run. */
function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Creates a virtual clock that starts at `startMs`. */
export function virtualClock(startMs = 1_700_000_000_000): VirtualClock {
  const events: Event[] = [];
  let nowMs = startMs;
  let order = 0;

  const insert = (event: Event): void => {
    let low = 0;
    let high = events.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const other = events[middle] as Event;
      const isBefore = other.atMs > event.atMs ||
        (other.atMs === event.atMs && other.order > event.order);
      // The earliest event is last in the array, where it is cheap to remove.
      if (isBefore) low = middle + 1;
      else high = middle;
    }
    events.splice(low, 0, event);
  };
  const at = (atMs: number, run: () => void): void =>
    insert({ atMs: Math.max(atMs, nowMs), order: order++, run });
  const step = (): boolean => {
    const event = events.pop();
    if (event === undefined) return false;
    nowMs = event.atMs;
    event.run();
    return true;
  };
  return {
    nowMs: () => nowMs,
    at,
    sleep: (ms, signal) =>
      new Promise((resolve) => {
        if (signal?.aborted) return resolve();
        at(nowMs + ms, resolve);
        signal?.addEventListener("abort", () => resolve(), { once: true });
      }),
    async until(promise, limitMs = 3_600_000) {
      const endMs = nowMs + limitMs;
      let isSettled = false;
      const settled = (): void => void (isSettled = true);
      promise.then(settled, settled);
      await settle();
      while (!isSettled) {
        if (!step()) {
          throw new Error("The promise is still pending, and the virtual clock has no more events");
        }
        if (nowMs > endMs) {
          throw new Error(`The promise is still pending after ${limitMs} ms of virtual time`);
        }
        await settle();
      }
      return await promise;
    },
    async pass(ms) {
      const endMs = nowMs + ms;
      await settle();
      while ((events.at(-1)?.atMs ?? Infinity) <= endMs) {
        step();
        await settle();
      }
      nowMs = endMs;
    },
  };
}

/** The listening time of a server that started at `startMs`, and stalled between each pair of times. */
export function listeningFrom(startMs: number, ...pairs: [number, number][]): Listening {
  const stalls = pairs.map(([fromMs, toMs]) => ({ fromMs, toMs, lostMs: toMs - fromMs }));
  return { startMs, stalls, offsetMs: 0 };
}

/** The clock of a server that starts now. */
export function startedNow(clock: Clock): Clock {
  const listening = listeningFrom(clock.nowMs());
  return {
    nowMs: () => clock.nowMs(),
    sleep: (ms, signal) => clock.sleep(ms, signal),
    listening: () => listening,
  };
}
