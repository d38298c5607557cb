// SPDX-License-Identifier: AGPL-3.0-or-later

/** The timer queue that all connections of a thread share. @module */

import { listenedSince } from "../../base/event_loop_lag.ts";
import { steadyClock, type Timer, TimerQueue } from "../../base/timers.ts";

/** For deadlines of calls. */
export const fineTimers = new TimerQueue(steadyClock, { isShared: true, tickMs: 10 });

/** For checks of sessions: keepalive, stalls, idle time. */
export const coarseTimers = new TimerQueue(steadyClock, { isShared: true, tickMs: 250 });

/** Calls `expire` when a peer has had `limitMs` of listening time. */
export function peerTimeout(limitMs: number, expire: () => void): Timer {
  const startMs = performance.now();
  const timer = coarseTimers.after(limitMs, (nowMs) => {
    const leftMs = limitMs - listenedSince(startMs);
    if (leftMs < 1) expire();
    else timer.set(nowMs + leftMs);
  });
  return timer;
}
