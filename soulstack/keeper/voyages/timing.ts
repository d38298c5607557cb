// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the timing of a cadence (a schedule) and computes when it is due. @module */

import { findCronProblem, isTimeZone, nextCronMs } from "../../../lib/lang/cron.ts";
import { problem } from "../problem.ts";

export interface Timing {
  readonly schedule_kind: "interval" | "cron";
  readonly interval_seconds: number | null;
  readonly cron_expr: string | null;
  readonly time_zone: string;
}

function findFault({ schedule_kind, interval_seconds, cron_expr, time_zone }: Timing) {
  for (
    const [path, isGiven, kind] of [
      ["interval_seconds", interval_seconds !== null, "interval"],
      ["cron_expr", cron_expr !== null, "cron"],
    ] as const
  ) {
    if (isGiven !== (schedule_kind === kind)) {
      const rule = isGiven ? "cannot be used with" : "is required for";
      return { path, message: `${rule} the schedule_kind ${schedule_kind}` };
    }
  }
  const message = cron_expr === null ? undefined : findCronProblem(cron_expr);
  if (message) return { path: "cron_expr", message };
  if (isTimeZone(time_zone)) return undefined;
  return { path: "time_zone", message: 'must be a time zone such as "Europe/Berlin"' };
}

export function checkTiming(timing: Timing): void {
  const fault = findFault(timing);
  if (fault) throw problem("validation-failed", "The request is not valid", [fault]);
}

/**
 * Returns the first due time after `now`. Intervals count from `anchor`, so that delays do not add
 * up. Due times that were missed are passed over.
 */
export function nextDue(timing: Timing, anchor: Date, now: Date): Date {
  const { cron_expr, interval_seconds, time_zone } = timing;
  if (cron_expr !== null) return new Date(nextCronMs(cron_expr, time_zone, now.getTime()) ?? NaN);
  const periodMs = Number(interval_seconds) * 1000;
  const periods = Math.floor((now.getTime() - anchor.getTime()) / periodMs) + 1;
  return new Date(anchor.getTime() + periods * periodMs);
}
