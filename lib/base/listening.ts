// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Listening time: the time in which this process could have heard a peer. It begins when the server
 * becomes active, and stops while its event loop lags.
 *
 * Every timeout that blames a peer counts listening time. Real time governs leases, certificates,
 * Talos's try mode and the age of evidence.
 *
 * @module
 */

/** A period in which the event loop lagged for `lostMs` in total, by the monotonic clock. */
export interface Stall {
  readonly fromMs: number;
  readonly toMs: number;
  readonly lostMs: number;
}

/** When this process has listened. It never changes, so a plan may read it. */
export interface Listening {
  /** When the server became active, or its clock last jumped, in ms since the Unix epoch. */
  readonly startMs: number;
  /** Oldest first. */
  readonly stalls: readonly Stall[];
  /** The wall clock minus the monotonic clock. */
  readonly offsetMs: number;
}

/** A reading of a clock. Without `listening`, all time counts. */
export interface Moment {
  readonly nowMs: number;
  readonly listening?: Listening | undefined;
}

/** Reads a clock, for the facts of a plan. */
export function momentOf(clock: { nowMs(): number; listening?(): Listening }): Moment {
  return { nowMs: clock.nowMs(), listening: clock.listening?.() };
}

/** The listening time since `sinceMs`. */
export function listenedMs(moment: Moment, sinceMs: number): number {
  const fromMs = Math.max(sinceMs, moment.listening?.startMs ?? sinceMs);
  return moment.nowMs - fromMs - stalledMs(moment, fromMs);
}

/**
 * The time that counts toward a timeout. Once its expiry is stored, that is the real time, so that a
 * restart of the server withdraws no failure.
 */
export function countedMs(moment: Moment, sinceMs: number, hasExpired: boolean): number {
  return hasExpired ? moment.nowMs - sinceMs : listenedMs(moment, sinceMs);
}

/** The time between `sinceMs` and the moment that was lost to stalls. */
export function stalledMs({ nowMs, listening }: Moment, sinceMs: number): number {
  if (listening === undefined) return 0;
  const { stalls, offsetMs } = listening;
  return lostBetween(stalls, sinceMs - offsetMs, nowMs - offsetMs);
}

/** Whether this process has run since `sinceMs`, and has lost at most `toleranceMs` of that time. */
export function hasListenedSince(moment: Moment, sinceMs: number, toleranceMs: number): boolean {
  const wasRunning = sinceMs >= (moment.listening?.startMs ?? sinceMs);
  return wasRunning && stalledMs(moment, sinceMs) <= toleranceMs;
}

/** Whether more than half of the last `windowMs` was lost to stalls. */
export function wasMostlyStalled(moment: Moment, windowMs: number): boolean {
  return stalledMs(moment, moment.nowMs - windowMs) > windowMs / 2;
}

/** The time that was lost between two readings of the monotonic clock. */
export function lostBetween(stalls: readonly Stall[], sinceMs: number, untilMs: number): number {
  const first = stalls.findLastIndex(({ toMs }) => toMs <= sinceMs) + 1;
  return stalls.slice(first).reduce((sumMs, { fromMs, toMs, lostMs }) => {
    const overlapMs = Math.max(0, Math.min(toMs, untilMs) - Math.max(fromMs, sinceMs));
    return sumMs + lostMs * overlapMs / (toMs - fromMs);
  }, 0);
}
