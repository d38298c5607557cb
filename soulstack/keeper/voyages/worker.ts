// SPDX-License-Identifier: AGPL-3.0-or-later

/** The background loop that starts due cadences (schedules) and advances voyages. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import { CHANNELS } from "../cluster/channels.ts";
import { Notifier, repeat } from "../cluster/notifier.ts";
import type { Fleet } from "../fleet.ts";
import { advanceVoyage } from "./advance.ts";
import { startIfDue } from "./cadences.ts";

/** Items are handled side by side, so that a slow Git server delays only its own voyages. */
const MAX_AT_ONCE = 16;

export async function workOnVoyages(fleet: Fleet): Promise<void> {
  const { sql, log, signal, signals, presence: { holder }, config: { timings } } = fleet;
  const [bell, working, failing] = [new Notifier(), new Map<string, Promise<void>>(), new Set()];
  // The items that are due wait in a queue, and each is in it at most once.
  const queue = new Map<string, boolean>();
  const drain = () => {
    for (const [id, isCadence] of queue) {
      if (signal.aborted || working.size >= MAX_AT_ONCE) return;
      if (!working.has(id) && queue.delete(id)) working.set(id, handle(id, isCadence));
    }
  };
  const handle = async (id: string, isCadence: boolean): Promise<void> => {
    try {
      if (isCadence) await startIfDue(fleet, id);
      else while (!signal.aborted && await advanceVoyage(fleet, id));
      failing.delete(id);
    } catch (error) {
      if (!signal.aborted && !failing.has(id)) {
        log.warn("batch job interrupted, retrying", { id, error });
      }
      failing.add(id);
      await systemClock.sleep(timings.look, signal);
    }
    working.delete(id);
    drain();
  };
  const unsubscribe = signals.on(CHANNELS.voyages, bell.ring);
  await repeat(
    fleet,
    { failure: "failed to list batch jobs", everyMs: timings.look, bell },
    async () => {
      const rows = await sql`
      select cadence_id as id, true as is_cadence, next_run_at as since from cadences c
      where enabled and next_run_at <= now() and (overlap_policy <> 'queue' or not exists (
        select from voyages where cadence_id = c.cadence_id and finished_at is null))
      union all
      select voyage_id, false, driver_until from voyages
      where finished_at is null and (driver_until <= now() or driver = ${holder})
        and (cancel_requested or coalesce(schedule_at <= now(), true))
      order by since`;
      for (const { id, is_cadence } of rows) queue.set(id, is_cadence);
      drain();
    },
  );
  unsubscribe();
  await Promise.all(working.values());
  await sql`update voyages set driver_until = now() where driver = ${holder} and finished_at is null`
    .catch((error) =>
      log.warn("failed to hand over batch jobs to other Keeper instances", { error })
    );
}
