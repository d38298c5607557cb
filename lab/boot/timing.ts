// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The intervals of Talos and Kubernetes, and waits that run at the speed of an emulated machine.
 *
 * @module
 */

import type { Boot } from "./boot.ts";
import { type Signal, untilAny } from "../signal.ts";

/** Durations on a real machine, in milliseconds. */
export const REAL_MS = {
  /** From an applied configuration to the reaction of Talos's controllers. */
  reconcile: 300,
  /** From SIGTERM to the exit of a service. */
  serviceStop: 1_000,
  /** From the start of a process to its exit, when it rejects its flags. */
  crash: 1_000,
  /** Between two starts of a service that exits. */
  serviceRestart: 5_000,
  kubeletFirstHealthCheck: 2_000,
  etcdFirstHealthCheck: 5_000,
  etcdHealthPeriod: 20_000,
  etcdHealthTimeout: 15_000,
  /** How long Talos 1.15 keeps the static pods while etcd is not healthy. */
  etcdGrace: 30_000,
  /** How often an etcd member compares its storage version with the cluster version. */
  etcdVersionPeriod: 4_000,
  /** How often the kubelet fetches the static pod manifests from Talos. */
  staticPodPoll: 20_000,
  /** How often Talos fetches the status of static pods from the kubelet. */
  staticPodStatusPoll: 15_000,
  /** The first and the longest delay of CrashLoopBackOff and ImagePullBackOff. */
  firstBackOff: 10_000,
  longestBackOff: 300_000,
  /** The first and the longest delay before Talos restarts a controller. */
  firstControllerBackOff: 500,
  longestControllerBackOff: 60_000,
  /** From a problem to its diagnostic, which needs two runs of a check. */
  diagnostic: 60_000,
  /** Between two attempts of a check of `talosctl health`. */
  healthCheckRetry: 5_000,
  /** From the start of the kubelet until an agent such as Cilium's has loaded its data path. */
  cniDataPath: 60_000,
  nodeLeaseRenewal: 10_000,
  /** How long a Node stays Ready after the last heartbeat of its kubelet. */
  nodeGrace: 50_000,
} as const;

/** A real duration at the speed of a machine. */
export function scaled({ core }: Boot, realMs: number): number {
  return realMs / core.pace.speed;
}

/** The time to the next tick of a timer that was started at `originMs`. */
export function msToNextTick(boot: Boot, realPeriodMs: number, originMs: number): number {
  const periodMs = scaled(boot, realPeriodMs);
  return periodMs - Math.max(0, boot.core.clock.nowMs() - originMs) % periodMs;
}

/** Sleeps; throws when the machine loses power. */
export async function pause({ core, signal }: Boot, ms: number): Promise<void> {
  await core.clock.sleep(ms, signal);
  signal.throwIfAborted();
}

/**
 * Waits until the condition holds or `ms` have passed, and returns whether it holds. The condition
 * is evaluated after each change of the machine and of `others`. Throws when the machine loses power.
 */
export async function waitUpTo(
  boot: Boot,
  ms: number,
  condition: () => boolean,
  others: readonly Pick<Signal, "subscribe">[] = [],
): Promise<boolean> {
  const { core, signal } = boot;
  const done = new AbortController();
  const end = (): void => done.abort();
  signal.addEventListener("abort", end, { once: true });
  if (!signal.aborted) {
    await Promise.all([
      core.clock.sleep(ms, done.signal).then(end),
      untilAny([core.changed, ...others], condition, done.signal).then(end, end),
    ]);
  }
  signal.removeEventListener("abort", end);
  signal.throwIfAborted();
  return condition();
}
