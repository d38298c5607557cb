// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A clock that knows when the system time may be wrong.
 *
 * The system time is confirmed once it has kept pace with the monotonic clock for an hour. Until
 * then, after a start and after every jump, the real time is assumed to lie between the system time
 * and the last confirmed time, carried forward by the monotonic clock.
 *
 * @module
 */

import { threadListening } from "./event_loop_lag.ts";
import { type Clock, systemClock, type TimeBounds } from "./clock.ts";

/** How long the system time must run without a jump before it is trusted. */
export const CONFIRM_MS = 3_600_000;

/** A change of the system time up to this size is a normal correction, not a jump. */
const TOLERANCE_MS = 30_000;

/** A start within this time after the stored one is a restart, and no jump. */
const QUICK_RESTART_MS = CONFIRM_MS + 600_000;

/** The confirmed time of a server that has none stored: a date before the first release. */
const FIRST_CONFIRMED_MS = Date.UTC(2025, 0, 1);

/** A clock that also reports the range in which the real time lies. */
export interface GuardedClock extends Clock {
  bounds(): TimeBounds;
  jumpMs(): number;
  /** The last confirmed time, carried forward. */
  confirmedMs(): number;
  /** Continues from the time that an earlier process confirmed. */
  resumeFrom(confirmedMs: number): void;
  /** Starts the listening time, as every jump does too. A standby server has heard no machine. */
  beginListening(): void;
}

/** Wraps a clock. A jump is noticed when the bounds are read. */
export function createGuardedClock(
  system: Clock = systemClock,
  monotonicMs: () => number = () => performance.now(),
): GuardedClock {
  // Each time is kept as its offset from the monotonic clock.
  let jumpedAt = monotonicMs();
  let activeAt = jumpedAt;
  let systemOffset = system.nowMs() - jumpedAt;
  let confirmedOffset = FIRST_CONFIRMED_MS - jumpedAt;
  let offsetBeforeJump = systemOffset;
  const sample = (): { nowMs: number; confirmedMs: number } => {
    const [nowMs, elapsed] = [system.nowMs(), monotonicMs()];
    const offset = nowMs - elapsed;
    if (Math.abs(offset - systemOffset) > TOLERANCE_MS) jumpedAt = elapsed;
    systemOffset = offset;
    const differsFrom = (earlier: number): boolean =>
      elapsed - jumpedAt < CONFIRM_MS && Math.abs(offset - earlier) > TOLERANCE_MS;
    if (!differsFrom(offsetBeforeJump)) offsetBeforeJump = offset;
    if (differsFrom(confirmedOffset)) {
      return { nowMs, confirmedMs: Math.floor(confirmedOffset + elapsed) };
    }
    confirmedOffset = offset;
    return { nowMs, confirmedMs: nowMs };
  };
  return {
    ...system,
    bounds() {
      const { nowMs, confirmedMs } = sample();
      return {
        earliestMs: Math.min(nowMs, confirmedMs),
        latestMs: Math.max(nowMs, confirmedMs),
      };
    },
    jumpMs() {
      sample();
      return Math.round(systemOffset - offsetBeforeJump);
    },
    listening() {
      const { nowMs } = sample();
      return threadListening(nowMs, Math.floor(Math.max(jumpedAt, activeAt) + systemOffset));
    },
    beginListening() {
      activeAt = monotonicMs();
    },
    confirmedMs: () => sample().confirmedMs,
    resumeFrom(confirmedMs) {
      confirmedOffset = confirmedMs - monotonicMs();
      const gapMs = system.nowMs() - confirmedMs;
      if (gapMs < 0 || gapMs > QUICK_RESTART_MS) offsetBeforeJump = confirmedOffset;
    },
  };
}
