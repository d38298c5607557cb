// SPDX-License-Identifier: AGPL-3.0-or-later

/** Waits for the end of a run, whichever Keeper instance executes it. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import type { Queries } from "../store/database.ts";

/** Returns the error of the ended run, or `undefined` if the wait ended first. */
export async function awaitRunEnd(
  sql: Queries,
  run: string,
  signal: AbortSignal,
  maxMs = Infinity,
): Promise<{ error: string | null } | undefined> {
  const untilMs = performance.now() + maxMs;
  for (let pauseMs = 20; !signal.aborted; pauseMs = Math.min(500, pauseMs * 2)) {
    const [row] = await sql<{ error: string | null }[]>`
      select error from runs where apply_id = ${run} and status <> 'applying'`;
    if (row !== undefined || performance.now() >= untilMs) return row;
    await systemClock.sleep(pauseMs, signal);
  }
  return undefined;
}
