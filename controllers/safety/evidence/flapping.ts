// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds a check that fails again after it has recovered, although no failure lasts.
 *
 * A restart of a component, a boot and an outage of the API all cause short failures. So only the
 * failures that begin well after the last of these count, and each of these clears the record.
 *
 * @module
 */

import type { Finding, Observation } from "./checks.ts";
import { type Faults, isUnobservable, keyOfFault } from "./lasting_faults.ts";

/** A change has failed if a check recovers, and fails again within this time. @limit Rollouts */
export const FLAPPING_MS = 5 * 60_000;

/** A failure that begins this soon after a component has restarted belongs to that restart, in ms. */
const RESTART_MS = 30_000;
/** The same after a boot or an earlier failure, in ms. */
const RECOVERY_MS = 180_000;
/** One missed readiness probe of a pod is no failure, in ms. */
const MIN_ITEM_MS = 5_000;

/** The failures from which a machine has recovered. */
export interface Recoveries {
  /** Changes whenever a component restarts. */
  readonly instances: string;
  /** Failures that begin earlier do not count. */
  readonly fromMs: number;
  /** By check and item, when the fault was last seen. */
  readonly seenMs: ReadonlyMap<string, number>;
  readonly readySince?: string | undefined;
}

/** The faults before and after one observation, and its regressions. */
interface Step extends Partial<Pick<Observation, "instances" | "readySince">> {
  readonly earlier: Faults;
  readonly faults: Faults;
  readonly findings: readonly Finding[];
  /** The observations begin, or begin again, after a boot or an outage. */
  readonly isRecovering: boolean;
}

/** Adds the failure of a Node that has been unready only between two observations. */
export function withMissedFailure(
  { findings, readySince }: Pick<Observation, "findings" | "readySince">,
  before: Recoveries | undefined,
): readonly Finding[] {
  return readySince && before?.readySince && readySince !== before.readySince
    ? [...findings, { check: "node", message: "the node is not ready now and then" }]
    : findings;
}

/** Adds an observation. */
export function trackRecoveries(
  before: Recoveries | undefined,
  { earlier, faults, findings, instances: all = {}, readySince, isRecovering }: Step,
  nowMs: number,
): Recoveries {
  // A pod that restarts is the fault, not its explanation.
  const instances = JSON.stringify({ ...all, "daemon-sets": undefined });
  const others = findings.filter(({ check }) => check !== "kubelet");
  if (before?.instances !== instances || isUnobservable(others)) {
    return {
      instances,
      fromMs: nowMs + (isRecovering ? RECOVERY_MS : RESTART_MS),
      seenMs: new Map(),
      readySince,
    };
  }
  const seenMs = new Map([...before.seenMs].filter(([, ms]) => nowMs - ms < FLAPPING_MS));
  const present = new Set(findings.map(keyOfFault));
  for (const [key, fault] of earlier) {
    const hasEnded = !faults.has(key) && !present.has(key);
    if (hasEnded && fault.sinceMs >= before.fromMs && counts(fault)) seenMs.set(key, fault.seenMs);
  }
  return { ...before, seenMs, readySince };
}

/** The fault that has returned. */
export function findFlapping(faults: Faults, { seenMs }: Recoveries): Finding | undefined {
  const [, fault] = [...faults].find(([key, each]) => seenMs.has(key) && counts(each)) ?? [];
  return fault && { ...fault.finding, message: `${fault.finding.message}, again after a recovery` };
}

/** Whether no check has failed for so long that a new failure would be the first. */
export function hasStayedHealthy({ fromMs, seenMs }: Recoveries, nowMs: number): boolean {
  return seenMs.size === 0 && nowMs - fromMs >= FLAPPING_MS;
}

function counts(
  { finding, sinceMs, seenMs }: { finding: Finding; sinceMs: number; seenMs: number },
): boolean {
  return !finding.isStarting && (finding.item === undefined || seenMs - sinceMs >= MIN_ITEM_MS);
}
