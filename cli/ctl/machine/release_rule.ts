// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides when `batuta ctl machine replace --release` force-removes the old machine. @module */

import { sh } from "../../../lib/base/shell.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";

/** A release skips the drain, so a machine that was seen alive must be away for longer than a reboot. */
const AWAY_MS = 3 * 60_000;

/** What `--release` does to a machine that is connected. */
export const RELEASES_LATER = `it is released only if it stays disconnected for ${
  AWAY_MS / 60_000
} minutes`;

/** The server does not know of `--release`, so the release ends with the command. */
export function howToReleaseLater(machine: string): string {
  return "keep this command running, because the server does not release the machine by itself; " +
    `after an interruption or a timeout, run "${sh`batuta ctl machine release ${machine}`}" ` +
    "once the removal waits for it";
}

/**
 * Returns a function that gets each observation, and is true once: when the machine is to be released.
 *
 * @param isAway The machine was disconnected when the user agreed to its release.
 */
export function createReleaseRule(
  isAway: boolean,
): (node: Pick<Metadata, "phase">, isConnected: boolean, nowMs: number) => boolean {
  let awaySinceMs = isAway ? -Infinity : undefined;
  let isReleased = false;
  return ({ phase }, isConnected, nowMs) => {
    awaySinceMs = isConnected ? undefined : awaySinceMs ?? nowMs;
    if (isReleased || phase === "running" || awaySinceMs === undefined) return false;
    return isReleased = nowMs - awaySinceMs >= AWAY_MS;
  };
}
