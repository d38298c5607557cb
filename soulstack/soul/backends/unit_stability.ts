// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a service stays up. systemd reports a service in a crash loop as active between
 * two crashes, so a process that has just started proves nothing.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";

/** The uptime that a service needs by default. */
const MIN_UPTIME_MS = 3000;
/** The default for a service that systemd has restarted. */
const MIN_UPTIME_AFTER_CRASH_MS = 15_000;
/** A service may crash for this long, as some do until their database accepts connections. */
export const RECOVERY_MS = 10_000;
/** Earlier crashes are not reported. */
const RECENT_MS = 600_000;
const POLL_MS = 250;

/** The main process of a unit. */
export interface UnitProcess {
  /**
   * `none` is an active unit without a process, such as a timer. `crashed` waits for an automatic
   * restart. `failed` and `exited` get none, and differ in the exit status.
   */
  readonly phase: "none" | "changing" | "running" | "crashed" | "failed" | "exited";
  /** The number of automatic restarts since the last manual start. */
  readonly restarts: number;
  readonly startedMs: number;
}

export interface Stability {
  readonly verdict: "stable" | "recovered" | "crashing" | "failed" | "exited";
  readonly restarts: number;
}

export interface WatchOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly minUptimeMs: number | undefined;
  /** How long crashes are tolerated. */
  readonly recoveryMs: number;
}

/** Watches a process until it has its uptime. Returns at once for one that has had it before. */
export async function watchProcess(
  first: UnitProcess,
  read: () => Promise<UnitProcess>,
  { clock, signal, minUptimeMs, recoveryMs }: WatchOptions,
): Promise<Stability> {
  const recoverByMs = clock.nowMs() + recoveryMs;
  // The time of the start is in the future if the host's clock was set back.
  let firstSeenMs = clock.nowMs();
  for (let [before, now] = [first, first];; [before, now] = [now, await read()]) {
    const { phase, restarts, startedMs } = now;
    if (phase === "none") return { verdict: "stable", restarts };
    if (phase === "failed" || phase === "exited") return { verdict: phase, restarts };
    const hasCrashed = phase === "crashed" || restarts > before.restarts;
    if (hasCrashed && clock.nowMs() >= recoverByMs) return { verdict: "crashing", restarts };
    if (startedMs !== before.startedMs) firstSeenMs = clock.nowMs();
    const uptimeMs = clock.nowMs() - Math.min(startedMs, firstSeenMs);
    const neededMs = minUptimeMs ?? (restarts > 0 ? MIN_UPTIME_AFTER_CRASH_MS : MIN_UPTIME_MS);
    if (phase === "running" && uptimeMs >= neededMs) {
      return { verdict: restarts > 0 && uptimeMs < RECENT_MS ? "recovered" : "stable", restarts };
    }
    await clock.sleep(POLL_MS, signal);
    signal.throwIfAborted();
  }
}
