// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The `Clock` interface and the system clock. Code takes a clock as a parameter so that tests can
 * control time.
 *
 * @module
 */

import type { Listening } from "./listening.ts";

/** A source of time and timers. */
export interface Clock {
  /** Milliseconds since the Unix epoch. */
  nowMs(): number;
  /** Resolves after `ms` milliseconds, or at once when `signal` aborts. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
  /**
   * Runs the callback after `ms`, and returns a function that cancels it. Much cheaper than
   * aborting a sleep.
   */
  alarm?(ms: number, ring: () => void): () => void;
  /** How far `nowMs` can be trusted; a clock without this method is trusted completely. */
  bounds?(): TimeBounds;
  /**
   * By how much the time has jumped, until it is confirmed; otherwise 0. Unlike the bounds, this
   * trusts the time of a first start and of a quick restart.
   */
  jumpMs?(): number;
  /** When this process has listened to its peers; with a clock without this method, always. */
  listening?(): Listening;
}

/** The range in which the real time lies, in milliseconds since the Unix epoch. */
export interface TimeBounds {
  readonly earliestMs: number;
  readonly latestMs: number;
}

/** The methods of a clock that read the time. */
export type TimeSource = Pick<Clock, "nowMs" | "bounds">;

/** A time that has certainly passed. Use it to decide that something is old enough to delete. */
export function earliestMs(clock: TimeSource): number {
  return clock.bounds?.().earliestMs ?? clock.nowMs();
}

/** The time at which a retention period starts, so that a clock that is behind cannot shorten it. */
export function latestMs(clock: TimeSource): number {
  return clock.bounds?.().latestMs ?? clock.nowMs();
}

/** The time by which a pause ends: it leaves out a jump ahead that is not confirmed. */
export function withoutJumpMs(nowMs: number, jumpMs = 0): number {
  return nowMs - Math.max(jumpMs, 0);
}

/** A clock for timers: where the time of `clock` is set back, this one goes on from its last reading. */
export function forwardOnly(clock: Clock): Clock {
  let lastMs = -Infinity;
  let offsetMs = 0;
  return {
    nowMs(): number {
      const systemMs = clock.nowMs();
      offsetMs = Math.max(offsetMs, lastMs - systemMs);
      return lastMs = systemMs + offsetMs;
    },
    sleep: (ms, signal) => clock.sleep(ms, signal),
    ...clock.alarm && { alarm: clock.alarm.bind(clock) },
  };
}

/** The start and length of a certificate that is valid whether or not the clock is right. */
export function validityOf(
  clock: TimeSource,
  lifetimeMs: number,
  leewayMs = 0,
): { readonly nowMs: number; readonly lifetimeMs: number } {
  const bounds = clock.bounds?.();
  if (bounds === undefined) return { nowMs: clock.nowMs() - leewayMs, lifetimeMs };
  const uncertaintyMs = bounds.latestMs - bounds.earliestMs;
  return { nowMs: bounds.earliestMs - leewayMs, lifetimeMs: lifetimeMs + uncertaintyMs };
}

/**
 * Shortens the pause of a poll so that it ends at a whole second. Waking up costs more than most
 * polls do, so they share their wake-ups. A pause of less than two seconds stays as it is.
 */
export function alignedPauseMs(nowMs: number, pauseMs: number): number {
  return pauseMs < 2000 ? pauseMs : pauseMs - (nowMs + pauseMs) % 1000;
}

/** The host's wall clock. */
export const systemClock: Clock = {
  nowMs: () => Date.now(),
  sleep: (ms, signal) =>
    new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const done = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener("abort", done);
        resolve();
      };
      const timer = setTimeout(done, ms);
      signal?.addEventListener("abort", done, { once: true });
    }),
};
