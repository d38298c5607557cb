// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells a lasting fault from a passing one, by successive observations: that of an outcome check, an
 * unhealthy kubelet, or a Node that is not ready.
 *
 * @module
 */

import { REPLICA_START_MS } from "../timers.ts";
import type { Check, Finding } from "./checks.ts";

/** A change has failed if an outcome check fails for this long. @limit Rollouts */
const LASTING_MS = 30_000;

/**
 * A change has failed if the kubelet or Node is unready for this long. Every restart of the kubelet
 * makes them unready.
 *
 * @limit Rollouts
 */
const UNREADY_MS = 45_000;

/**
 * After a reboot or an earlier failure, an outcome check may fail for this long. Pods crash until
 * the pod network is up, and controllers and diagnostics take up to 90 seconds to notice a fix.
 *
 * @limit Rollouts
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

/** What rules out other causes of a failed check. */
export interface Circumstances {
  /** The kubelet runs and fails its health check, as opposed to waiting for its image. */
  readonly isKubeletUnhealthy?: boolean;
  /** Most other Nodes of the cluster are ready. */
  readonly areOthersReady?: boolean;
}

/** Identifies a fault, as CHECK/ITEM. */
export function keyOfFault({ check, item = "" }: Finding): string {
  return `${check}/${item}`;
}

/** Whether the state of the Node and its pods is stale or unknown. */
export function isUnobservable(findings: readonly Finding[]): boolean {
  return findings.some(({ check, isInconclusive }) =>
    PREREQUISITES.includes(check) || check === "node" && isInconclusive
  );
}

/** Adds the regressions of one observation. */
export function trackFaults(
  before: Faults,
  findings: readonly Finding[],
  { isKubeletUnhealthy, areOthersReady }: Circumstances,
  nowMs: number,
): Faults {
  const isStale = findings.some(({ check }) => PREREQUISITES.includes(check));
  const faults = new Map(
    [...before].filter(([, { finding, seenMs }]) =>
      nowMs - seenMs < GAP_MS && (!isStale || finding.check === "kubelet")
    ),
  );
  const present = findings.filter(({ check, item, isInconclusive }) =>
    !isInconclusive &&
    (check === "kubelet"
      ? isKubeletUnhealthy
      : !isStale && (check === "node" ? areOthersReady : item !== undefined))
  );
  for (const finding of present) {
    const key = keyOfFault(finding);
    faults.set(key, { finding, sinceMs: before.get(key)?.sinceMs ?? nowMs, seenMs: nowMs });
  }
  return faults;
}

/** The oldest fault that has lasted. In a recovery, only a timeout ends the wait for a slow start. */
export function findLastingFault(faults: Faults, isRecovering: boolean): Finding | undefined {
  return faults.values().find(({ finding, sinceMs, seenMs }) =>
    seenMs - sinceMs >= allowedMs(finding, isRecovering)
  )?.finding;
}

function allowedMs({ item, isStarting, hasReadyReplicas }: Finding, isRecovering: boolean): number {
  if (isRecovering) return item === undefined || isStarting ? Infinity : LASTING_IN_RECOVERY_MS;
  if (item === undefined) return UNREADY_MS;
  return hasReadyReplicas ? REPLICA_START_MS : LASTING_MS;
}
