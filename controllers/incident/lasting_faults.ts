// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells a lasting fault of an outcome check from a passing one, by successive observations.
 *
 * @module
 */

import type { Check, Finding } from "../health/checks.ts";

/** A fault that has lasted this long is evidence against the change. */
const LASTING_MS = 30_000;

/**
 * The same while a machine recovers from a boot or from an earlier failure. Pods crash until the pod
 * network is up, and controllers and diagnostics take up to 90 seconds to notice a fix.
 */
const LASTING_IN_RECOVERY_MS = 180_000;

/** A fault that returns within this time has not ended: a crashing pod is ready now and then. */
const GAP_MS = 10_000;

/** While these fail, Talos renders no static pods and the state of pods is stale. */
const PREREQUISITES: readonly Check[] = ["talos-api", "etcd", "kubelet", "kube-apiserver-readyz"];

interface Fault {
  readonly finding: Finding;
  readonly sinceMs: number;
  readonly seenMs: number;
}

/** The faults of one boot and one configuration, by check and item. */
export type Faults = ReadonlyMap<string, Fault>;

/** Adds the regressions of one observation. */
export function trackFaults(before: Faults, findings: readonly Finding[], nowMs: number): Faults {
  if (findings.some(({ check }) => PREREQUISITES.includes(check))) return new Map();
  const faults = new Map([...before].filter(([, { seenMs }]) => nowMs - seenMs < GAP_MS));
  const present = findings.filter(({ item, isInconclusive }) =>
    item !== undefined && !isInconclusive
  );
  for (const finding of present) {
    const key = `${finding.check}/${finding.item}`;
    faults.set(key, { finding, sinceMs: before.get(key)?.sinceMs ?? nowMs, seenMs: nowMs });
  }
  return faults;
}

/** The oldest fault that has lasted. In a recovery, only a timeout ends the wait for a slow start. */
export function findLastingFault(faults: Faults, isRecovering: boolean): Finding | undefined {
  return faults.values().find(({ finding, sinceMs, seenMs }) =>
    isRecovering
      ? !finding.isStarting && seenMs - sinceMs >= LASTING_IN_RECOVERY_MS
      : seenMs - sinceMs >= LASTING_MS
  )?.finding;
}
