// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides when a connection is checked next. The checks and probes of thousands of idle connections
 * are due at whole seconds, so that they share their wake-ups.
 *
 * @module
 */

import { alignedPauseMs } from "../../base/clock.ts";

/** A connection that is silent for this long, without a probe, is checked less often. */
const REST_AFTER_MS = 25_000;

interface Checked {
  /** The time between two checks, in ms. */
  readonly period: number;
  /** The silence after which a probe is due; 0 for none. */
  readonly keepaliveMs: number;
  /** When bytes came last. */
  readonly readMs: number;
  /** Whether a probe is unanswered. */
  readonly isAsking: boolean;
}

/** The time of the next check: after a period, or at the first whole second when a probe is due. */
export function nextCheckMs(
  nowMs: number,
  { period, keepaliveMs, readMs, isAsking }: Checked,
): number {
  const isAtRest = nowMs - readMs > REST_AFTER_MS && !isAsking;
  const nextMs = nowMs + (isAtRest ? 8 * period - nowMs % period : alignedPauseMs(nowMs, period));
  const probeMs = Math.floor((readMs + keepaliveMs) / 1000 + 1) * 1000;
  return keepaliveMs > 0 && probeMs > nowMs ? Math.min(nextMs, probeMs) : nextMs;
}
