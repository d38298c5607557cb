// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds and removes maintenance windows. Schedules are compared without regard to case and spacing.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { ctl } from "../../lib/base/shell.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import type { MaintenanceWindow } from "../../proto/gen/batuta/maintenance_pb.ts";

type Window = Pick<MaintenanceWindow, "cron" | "duration" | "timeZone">;

function plain(text: string): string {
  return text.trim().replace(/\s+/g, " ").toLowerCase();
}

function zoneOf({ timeZone }: Pick<Window, "timeZone">): string {
  return plain(timeZone) || "utc";
}

/** Adds a window, and replaces any window with the same schedule. */
export function withWindow(
  windows: readonly Window[],
  { cron, duration, timeZone }: Window,
): Window[] {
  const others = windows.filter((window) =>
    plain(window.cron) !== plain(cron) ||
    zoneOf(window) !== zoneOf({ timeZone })
  );
  return [...others, { cron: plain(cron), duration, timeZone }];
}

/** Removes the window with this schedule, and its copies. Throws if there is none, or different ones. */
export function withoutWindow(cluster: string, windows: readonly Window[], cron: string): Window[] {
  const named = windows.filter((window) => plain(window.cron) === plain(cron));
  const failure = `Cannot remove maintenance window "${cron}"`;
  if (named.length === 0) {
    const there = windows.map((window) => `"${window.cron}"`).join(", ") || "none";
    throw new CodedError(
      "notFound",
      `${failure}: no window has this schedule; the cluster has ${there}`,
    );
  }
  const kinds = named.map((window) => `${zoneOf(window)} ${parseDuration(window.duration)}`);
  if (new Set(kinds).size > 1) {
    const all = named.map(({ timeZone, duration }) => `in ${timeZone || "UTC"} for ${duration}`);
    const edit = ctl("edit", "clustermaintenance", cluster);
    throw new CodedError(
      "failedPrecondition",
      `${failure}: ${named.length} windows have this schedule (${all.join(", ")}); ` +
        `remove the one that you mean from spec.windows with "${edit}"`,
    );
  }
  return windows.filter((window) => !named.includes(window));
}
