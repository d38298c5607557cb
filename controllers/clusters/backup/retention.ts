// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the etcd backups that the retention policy allows to delete. @module */

import type { StoredBackup } from "../../../adapters/backups/archive.ts";

/** How many backups to keep. Periods without a backup do not count, so a pause deletes nothing. */
export type Retention = Readonly<Record<"last" | "daily" | "weekly" | "monthly", number>>;

const DAY_MS = 86_400_000;

/**
 * Maps a time to its retention period in UTC. Weeks begin on Monday, three days before the epoch.
 */
const PERIODS = [
  ["last", (ms: number) => ms],
  ["daily", (ms: number) => Math.floor(ms / DAY_MS)],
  ["weekly", (ms: number) => Math.floor((ms / DAY_MS + 3) / 7)],
  ["monthly", (ms: number) => new Date(ms).getUTCFullYear() * 12 + new Date(ms).getUTCMonth()],
] as const;

/**
 * Returns the names of the backups to delete. The list must be sorted newest first. A safety
 * copy expires like any backup, but displaces no other.
 *
 * @param goodMs The time of a backup that was just verified, which is kept. Later backups come from
 * a wrong clock, and are neither deleted nor counted.
 * @param confirmedMs Periods after this time are kept but not counted, because the clock may be
 * ahead.
 */
export function expiredBackups(
  backups: readonly StoredBackup[],
  retention: Retention,
  goodMs: number,
  confirmedMs = goodMs,
): string[] {
  const counted = backups.filter(({ createdMs }) => createdMs <= goodMs);
  if (counted[0]?.createdMs !== goodMs) return [];
  const keptAmong = (rivals: readonly StoredBackup[]) =>
    PERIODS.flatMap(([rule, periodOf]) => {
      const periods = [...Map.groupBy(rivals, ({ createdMs }) => periodOf(createdMs))];
      const unconfirmed = rule === "last" || retention[rule] === 0
        ? 0
        : periods.filter(([period]) => period > periodOf(confirmedMs)).length;
      return periods.slice(0, retention[rule] + unconfirmed).map(([, [newest]]) => newest);
    });
  const regular = counted.filter(({ isSafetyCopy }) => !isSafetyCopy);
  const kept = new Set([counted, regular].flatMap(keptAmong));
  return counted.slice(1).filter((backup) => !kept.has(backup)).map(({ name }) => name);
}
