// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides when `batuta ctl machine replace --release` force-removes the old machine. @module */

import { sh } from "../../../lib/base/shell.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";

/** A release skips the drain, so a machine that was seen alive must be away for longer than a reboot. */
const AWAY_MS = 3 * 60_000;

/** After a longer time without an observation, the machine may have been back meanwhile. */
const GAP_MS = 60_000;

/** A release that the server has refused is tried again after this time. */
const RETRY_MS = 5_000;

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
 * Returns a function that gets each observation, and is true when the server is to be asked for the
 * release. The server agrees only if Kubernetes has lost the machine too.
 *
 * @param isAway The machine was disconnected when the user agreed to its release.
 */
export function createReleaseRule(
  isAway: boolean,
): (node: Pick<Metadata, "phase">, isConnected: boolean, nowMs: number) => boolean {
  let awaySinceMs = isAway ? -Infinity : undefined;
  let observedMs: number | undefined;
  let askedMs = -Infinity;
  return ({ phase }, isConnected, nowMs) => {
    if (nowMs - (observedMs ?? nowMs) > GAP_MS) awaySinceMs = undefined;
    observedMs = nowMs;
    awaySinceMs = isConnected ? undefined : awaySinceMs ?? nowMs;
    if (phase === "running" || awaySinceMs === undefined) return false;
    if (nowMs - awaySinceMs < AWAY_MS || nowMs - askedMs < RETRY_MS) return false;
    askedMs = nowMs;
    return true;
  };
}
