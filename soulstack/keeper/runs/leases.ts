// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the runs that have no driver, and keeps the leases of those that this instance drives.
 *
 * @module
 */

import { repeat } from "../cluster/bell.ts";
import { CHANNELS } from "../cluster/channels.ts";
import type { Fleet } from "../fleet.ts";
import { Drive } from "./drive.ts";

/** Each holds its plan and results in memory; more wait for a place, here or elsewhere. */
const MAX_DRIVES = 256;

export async function holdLeases(fleet: Fleet): Promise<void> {
  const { sql, signals, log, newRuns, presence: { holder }, config: { timings } } = fleet;
  const drives = new Map<string, Drive>();
  const subscriptions = [
    signals.on(
      CHANNELS.answered,
      (runs) => runs.split(" ").forEach((run) => drives.get(run)?.bell.ring()),
    ),
    signals.on(CHANNELS.review, newRuns.ring),
  ];
  await Promise.all([
    repeat(
      fleet,
      { failure: "runs not listed", everyMs: timings.look, bell: newRuns },
      async () => {
        const rows = await sql`
        select apply_id, cancel_requested, driver_until <= now() as is_free from runs
        where status = 'applying' and (driver_until <= now() or cancel_requested)
        order by started_at`;
        for (const { apply_id: run, cancel_requested, is_free } of rows) {
          if (is_free && !drives.has(run) && drives.size < MAX_DRIVES) {
            const drive = new Drive(fleet, run);
            drives.set(run, drive);
            void drive.done.then(() => drives.delete(run));
          }
          if (cancel_requested) drives.get(run)?.cancel();
        }
      },
    ),
    repeat(
      fleet,
      { failure: "leases of runs not renewed", everyMs: timings.lease / 3 },
      async () => {
        const held = [...drives].filter(([, drive]) => drive.hasLease);
        if (held.length === 0) return;
        const rows = await sql`
        update runs set driver_until = now() + ${timings.lease} * interval '1 ms'
        where apply_id = any(${
          held.map(([run]) => run)
        }) and driver = ${holder} returning apply_id`;
        const kept = new Set(rows.map((row) => row.apply_id));
        for (const [run, drive] of held) if (!kept.has(run)) drive.abandon();
      },
    ),
  ]);
  for (const unsubscribe of subscriptions) unsubscribe();
  await Promise.all([...drives.values()].map(({ done }) => done));
  await sql`update runs set driver_until = now() where driver = ${holder} and status = 'applying'`
    .then(
      () => signals.send(CHANNELS.review, ""),
      (error) => log.warn("runs not handed over", { error }),
    );
}
