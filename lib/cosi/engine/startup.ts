// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Postpones the initial resync of a runtime.
 *
 * At its start, every controller reconciles every stored item, and nearly all of them need no
 * change. On a large state that delays the few controllers that restore connections. An item that
 * changes after the start is never postponed.
 *
 * @module
 */

import type { TimerQueue } from "../../base/timers.ts";
import type { ResourceType } from "../resource.ts";

export interface StartupOptions {
  /** Whether urgent work continues outside the engine. */
  isBusy(): boolean;
  /** The longest delay of the initial resync, in ms. */
  readonly maxMs: number;
  /** Inputs that every start writes again. They do not count as a change of a postponed item. */
  readonly restored?: readonly ResourceType[];
}

const POLL_MS = 100;

/** An event that is on its way to a queue is in none, so one idle poll proves nothing. */
const IDLE_POLLS = 3;

/** Calls `onEnd` once: when no urgent work is left, or at the time limit. */
export function whenStartupEnds(
  { isBusy, maxMs }: StartupOptions,
  timers: TimerQueue,
  onEnd: () => void,
): void {
  const poll = (idlePolls: number): void => {
    if (idlePolls === IDLE_POLLS) return end();
    next = timers.after(POLL_MS, () => poll(isBusy() ? 0 : idlePolls + 1));
  };
  const end = (): void => {
    limit.clear();
    next?.clear();
    onEnd();
  };
  const limit = timers.after(maxMs, end);
  let next: typeof limit | undefined;
  poll(0);
}
