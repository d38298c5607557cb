// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds and removes maintenance windows. Schedules are compared without regard to case and spacing.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { MaintenanceWindow } from "../../proto/gen/batuta/maintenance_pb.ts";

type Window = Pick<MaintenanceWindow, "cron" | "duration" | "timeZone">;

function plain(text: string): string {
  return text.trim().replace(/\s+/g, " ").toLowerCase();
}

/** Adds a window, and replaces any window with the same schedule. */
export function withWindow(
  windows: readonly Window[],
  { cron, duration, timeZone }: Window,
): Window[] {
  const others = windows.filter((window) =>
    plain(window.cron) !== plain(cron) ||
    plain(window.timeZone || "UTC") !== plain(timeZone || "UTC")
  );
  return [...others, { cron: plain(cron), duration, timeZone }];
}

/** Throws `notFound` if no window has this schedule. */
export function withoutWindows(windows: readonly Window[], cron: string): Window[] {
  const others = windows.filter((window) => plain(window.cron) !== plain(cron));
  if (others.length < windows.length) return others;
  const there = windows.map((window) => `"${window.cron}"`).join(", ") || "none";
  throw new CodedError(
    "notFound",
    `Cannot remove maintenance window "${cron}": no window has this schedule; the cluster has ${there}`,
  );
}
