// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells a crash loop from the restarts of a normal boot or change, by successive observations.
 *
 * Only exits that are seen to happen count, so earlier ones are never blamed on a change. The
 * controller manager and the scheduler exit while the API server is away, and it exits without etcd,
 * so their exits count only while what they need is healthy.
 *
 * @module
 */

import type { StaticPod } from "../../../talos/components.ts";
import type { Check, Finding } from "./checks.ts";

/** What one observation shows. */
export interface Sample {
  readonly findings: readonly Finding[];
  /** By service, the times of its latest exits. Absent if the call has failed. */
  readonly exits: ReadonlyMap<string, readonly number[]> | undefined;
  readonly pods: readonly StaticPod[];
}

interface Component {
  /** The checks that fail while it is down. */
  readonly checks: readonly [Check, ...Check[]];
  /** Set for a static pod: the checks without which it is expected to exit. */
  readonly needs?: readonly Check[];
}

/** Causes before symptoms. */
const COMPONENTS: ReadonlyMap<string, Component> = new Map<string, Component>([
  ["cri", { checks: ["services"] }],
  ["etcd", { checks: ["etcd"] }],
  ["kubelet", { checks: ["kubelet"] }],
  ["kube-apiserver", { checks: ["kube-apiserver", "kube-apiserver-readyz"], needs: ["etcd"] }],
  ...(["kube-controller-manager", "kube-scheduler"] as const).map((name) =>
    [name, { checks: [name], needs: ["etcd", "kube-apiserver-readyz"] }] as const
  ),
]);

/** Talos restarts a service every 5 seconds. */
const SERVICE_EXITS = 4;
/** The kubelet restarts a container at once, and then after 10 seconds. */
const POD_RESTARTS = 2;
/** A pod's status is up to 15 seconds old, so it can show exits from an outage that has ended. */
const STATUS_AGE_MS = 20_000;
/** A component that is healthy for this long has recovered. */
const RECOVERY_MS = 10_000;

interface Counter {
  /** A service's last exit time or a pod's restart count, as last seen. */
  readonly mark?: number | undefined;
  readonly exits: number;
  readonly isLooping: boolean;
  readonly healthySinceMs?: number | undefined;
  /** When something that it needs was last unhealthy. */
  readonly excusedMs?: number | undefined;
}

/** The counters of one boot and one configuration, by component. */
export type Counters = ReadonlyMap<string, Counter>;

/** Adds an observation. */
export function countExits(before: Counters, sample: Sample, nowMs: number): Counters {
  const fails = (checks: readonly Check[]): boolean =>
    sample.findings.some(({ check }) => checks.includes(check));
  // An unreachable machine shows neither exits nor health.
  if (fails(["talos-api"])) return before;
  return new Map([...COMPONENTS].map(([name, { checks, needs }]): [string, Counter] => {
    const last = before.get(name) ?? { exits: 0, isLooping: false };
    const { mark = last.mark, added = 0, isDown = false } = needs === undefined
      ? serviceExits(sample.exits && (sample.exits.get(name) ?? []), last)
      : podRestarts(sample.pods.find((pod) => pod.name === name), last);
    const healthySinceMs = fails(checks) || added > 0 ? undefined : last.healthySinceMs ?? nowMs;
    const excusedMs = fails(needs ?? []) ? nowMs : last.excusedMs;
    const isExcused = nowMs - (excusedMs ?? -Infinity) < STATUS_AGE_MS;
    const isReset = isExcused || nowMs - (healthySinceMs ?? Infinity) >= RECOVERY_MS;
    const exits = isReset ? 0 : last.exits + added;
    const isLooping = exits >= (needs ? POD_RESTARTS : SERVICE_EXITS) && (isDown || last.isLooping);
    return [name, { mark, exits, isLooping, healthySinceMs, excusedMs }];
  }));
}

interface Update {
  readonly mark?: number;
  readonly added?: number;
  readonly isDown?: boolean;
}

function serviceExits(times: readonly number[] | undefined, { mark }: Counter): Update {
  if (times === undefined) return {};
  const added = mark === undefined ? 0 : times.length - 1 - times.lastIndexOf(mark);
  return { mark: times.at(-1) ?? 0, added, isDown: added > 0 };
}

function podRestarts(pod: StaticPod | undefined, { mark }: Counter): Update {
  if (pod?.status === undefined) return {};
  const { restarts = 0, reason, isReady } = pod.status;
  // A lower count is that of a new pod.
  const added = mark === undefined ? 0 : restarts < mark ? restarts : restarts - mark;
  return { mark: restarts, added, isDown: !isReady && reason === "CrashLoopBackOff" };
}

/** The component that keeps exiting, unless it already failed before the change. */
export function findCrashLoop(
  counters: Counters,
  tolerated: readonly string[],
): string | undefined {
  return [...COMPONENTS].find(([name, { checks: [check] }]) =>
    counters.get(name)?.isLooping && !tolerated.includes(check)
  )?.[0];
}

/** Whether a component has been seen to run again. */
export function hasRecovered(counters: Counters, component: string, nowMs: number): boolean {
  return nowMs - (counters.get(component)?.healthySinceMs ?? Infinity) >= RECOVERY_MS;
}

/** Whether a component is a static pod, and not a Talos service. */
export function isStaticPod(component: string): boolean {
  return COMPONENTS.get(component)?.needs !== undefined;
}

/** The component that a check is about; empty if it covers several. */
export function componentOfCheck(check: Check | undefined): string {
  if (check === undefined || check === "services") return "";
  return [...COMPONENTS].find(([, { checks }]) => checks.includes(check))?.[0] ?? "";
}
