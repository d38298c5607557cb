// SPDX-License-Identifier: AGPL-3.0-or-later

/** The timer queue that all connections of a thread share. @module */

import { steadyClock, TimerQueue } from "../../base/timers.ts";

/** For deadlines of calls. */
export const fineTimers = new TimerQueue(steadyClock, { isShared: true, tickMs: 10 });

/** For checks of sessions: keepalive, stalls, idle time. */
export const coarseTimers = new TimerQueue(steadyClock, { isShared: true, tickMs: 250 });
