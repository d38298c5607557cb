// SPDX-License-Identifier: AGPL-3.0-or-later

/** The server's check of its own clock, and the remedy that it prints. @module */

import { clockCheck, type ReadTime } from "../../../server/self_check/clock.ts";
import { observeFaults } from "../../../server/self_check/rounds.ts";
import type { World } from "../world/world.ts";

/** Runs the check against API servers that have the real time. */
export function observeClock(world: World, signal: AbortSignal): ReturnType<typeof observeFaults> {
  const { state, serverClock } = world;
  const readTime: ReadTime = () =>
    Promise.resolve(world.hasApi ? { earliestMs: world.nowMs, latestMs: world.nowMs } : undefined);
  return observeFaults([clockCheck(state, readTime, serverClock.nowMs)], serverClock, signal);
}

/** Sets the server's clock back to the real time. */
export function correctClock(world: World): void {
  const { offsetMs } = world.serverClock;
  if (offsetMs === 0) return;
  world.command("correct the clock");
  world.serverClock.jump(-offsetMs);
}
