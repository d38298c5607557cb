// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides from successive observations whether a changed machine has passed the health gate.
 *
 * All durations are measured on the server's clock. The machine's timestamps are only tested for
 * change, so clock skew has no effect.
 *
 * @module
 */

import {
  type Check,
  describeFindings,
  type Observation,
  regressions,
} from "../../safety/evidence/checks.ts";
import type { Impact } from "../../../talos/config/effects/effect.ts";

/** Whether a machine has passed the health gate. */
export interface Verdict {
  readonly isPassed: boolean;
  /** Why the machine has not passed; empty if it has. */
  readonly reason: string;
  /** The machine is taking longer to pass than a healthy machine usually does. */
  readonly isOverdue?: boolean;
  /**
   * Why one of the cluster's health checks cannot judge the change yet. The node may be uncordoned,
   * but a configuration change is not complete.
   */
  readonly awaited?: string;
  /** Identifies the stabilization period, from the time at which probes may run in it. */
  readonly probePeriod?: string;
}

/** An uninterrupted run of healthy observations. */
interface Streak {
  readonly sinceMs: number;
  readonly instances: string;
  /**
   * The node Lease's renewal time when the streak began. A new value proves that the kubelet
   * reaches the API.
   */
  readonly heartbeat: string | undefined;
  /** A kubelet renews the Lease when it starts, so only its second renewal shows the interval. */
  readonly awaitsFirstHeartbeat: boolean;
}

/** The streaks of one machine. */
export interface Progress {
  /** All checks pass. */
  readonly healthy?: Streak | undefined;
  /** All checks that passed before the change still pass. */
  readonly noWorse?: Streak | undefined;
}

/** The criteria for passing the health gate. */
export interface Criteria {
  /** The checks that failed before the change. */
  readonly tolerated: readonly string[];
  readonly stabilizationMs: number;
  /** The default is `any`. */
  readonly impact?: Impact;
}

/** A check that failed before a change is awaited for this long. @limit Rollouts */
const RECOVERY_MS = 60_000;

/** Talos applies a configuration asynchronously, so a single observation is never enough. */
const MIN_STABILIZATION_MS = 500;

/** Whether an observation at this time can neither begin the stabilization period nor end it. */
export function isMidPeriod(
  { healthy }: Progress,
  stabilizationMs: number,
  nowMs: number,
): boolean {
  return healthy !== undefined && healthy.sinceMs <= nowMs &&
    nowMs - healthy.sinceMs < stabilizationMs;
}

/** The rest of the stabilization period; 0 if none is running. */
export function remainingMs({ healthy }: Progress, stabilizationMs: number, nowMs: number): number {
  if (healthy === undefined) return 0;
  return Math.max(0, healthy.sinceMs + Math.max(stabilizationMs, MIN_STABILIZATION_MS) - nowMs);
}

/** Adds an observation. */
export function advance(
  before: Progress,
  observation: Observation,
  { tolerated, stabilizationMs, impact }: Criteria,
  nowMs: number,
): { readonly progress: Progress; readonly verdict: Verdict } {
  const { findings, heartbeat } = observation;
  // In a cluster without a CNI no Node gets ready, so there is no recovery to wait for.
  const permanent = tolerated.filter((check) => check === "node");
  // After a kubelet's restart, the period runs until Talos polls the static pods, which it must do.
  const isPollAwaited = impact === "kubelet" && findings.some(({ isUnpolled }) => isUnpolled);
  const known = isPollAwaited ? findings.filter(({ isUnpolled }) => !isUnpolled) : findings;
  const healthy = extend(before.healthy, { ...observation, findings: known }, permanent, nowMs);
  const noWorse = extend(before.noWorse, observation, tolerated, nowMs);
  const periodMs = Math.max(stabilizationMs, MIN_STABILIZATION_MS);
  const lasts = (streak: Streak | undefined, ms: number): boolean =>
    streak !== undefined && nowMs - streak.sinceMs >= ms;
  // A renewal proves nothing about a change that leaves the kubelet and its way to the API alone.
  const beats = (streak: Streak | undefined): boolean =>
    impact === "none" || heartbeat === undefined || heartbeat !== streak?.heartbeat;
  const isPassed = lasts(healthy, periodMs) && beats(healthy) && !isPollAwaited ||
    tolerated.length > 0 && lasts(noWorse, Math.max(periodMs, RECOVERY_MS)) &&
      (beats(noWorse) || tolerated.includes("node-lease"));
  const reason = describeFindings(regressions(findings, tolerated)) ||
    describeFindings(regressions(findings, permanent)) ||
    (lasts(healthy, periodMs)
      ? "kubelet has not renewed its node lease since the change"
      : `the stabilization period of ${Math.ceil(periodMs / 1000)}s has not ended`);
  const { awaited } = observation;
  const verdict = { isPassed, reason: isPassed ? "" : reason, ...awaited && { awaited } };
  return { progress: { healthy, noWorse }, verdict };
}

function extend(
  streak: Streak | undefined,
  observation: Observation,
  ignored: readonly string[],
  nowMs: number,
): Streak | undefined {
  if (regressions(observation.findings, ignored).length > 0) return undefined;
  const checks = Object.keys(observation.instances).filter((check) => !ignored.includes(check));
  const instances = checks.map((check) => observation.instances[check as Check]).join("\n");
  const { heartbeat, awaitsFirstHeartbeat = false } = observation;
  if (streak?.instances !== instances || streak.sinceMs > nowMs) {
    return { sinceMs: nowMs, instances, heartbeat, awaitsFirstHeartbeat };
  }
  return streak.awaitsFirstHeartbeat && heartbeat !== streak.heartbeat
    ? { ...streak, heartbeat, awaitsFirstHeartbeat: false }
    : { ...streak, heartbeat: streak.heartbeat ?? heartbeat };
}
