// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds a machine that keeps restarting or losing its tunnel, although it is up at most times. @module */

import { LastingReason } from "../../../resources/reasons/lasting.ts";
import type { MachineFault } from "../evidence/machine_faults.ts";

const MINUTE_MS = 60_000;
/** This many outages within the window are a problem. */
const OUTAGES = 3;
const WINDOW_MS = 60 * MINUTE_MS;
/** It ends after twice the longest time between them, within these limits. */
const QUIET_MS = { least: 10 * MINUTE_MS, most: 30 * MINUTE_MS };

/** The state of a machine at one moment. */
export interface MachineSample {
  readonly boot: string;
  /** Lags behind `boot`, so at first it may still describe the tunnel of the previous boot. */
  readonly isConnected: boolean;
  /** Talos has answered in this boot, and its session is open. */
  readonly isLive: boolean;
  /** Talos has announced the end of this boot, or runs no configuration. */
  readonly isLeavingBoot: boolean;
}

/** The last sample, and when the recent outages have ended. */
export interface Outages extends MachineSample {
  /** In this boot. A machine joins before its tunnel is up. */
  readonly hadTunnel: boolean;
  readonly restartsMs: readonly number[];
  readonly reconnectionsMs: readonly number[];
}

/** Adds a sample. */
export function trackOutages(
  before: Outages | undefined,
  now: MachineSample,
  nowMs: number,
): Outages {
  const hasTunnel = now.isConnected && now.isLive;
  if (before === undefined) {
    return { ...now, hadTunnel: hasTunnel, restartsMs: [], reconnectionsMs: [] };
  }
  const add = (times: readonly number[], isNew: boolean): readonly number[] =>
    isNew ? [...times.filter((ms) => nowMs - ms < WINDOW_MS), nowMs].slice(-OUTAGES) : times;
  const isNewBoot = now.boot !== before.boot;
  const hasReturned = now.isConnected && !before.isConnected && before.hadTunnel;
  return {
    ...now,
    hadTunnel: hasTunnel || !isNewBoot && before.hadTunnel,
    restartsMs: add(before.restartsMs, isNewBoot && !before.isLeavingBoot),
    reconnectionsMs: add(before.reconnectionsMs, hasReturned && !isNewBoot),
  };
}

/** The faults, each with the time at which it ends unless the machine fails again. */
export function outageFaults(
  { restartsMs, reconnectionsMs }: Outages,
  nowMs: number,
): (MachineFault & { readonly untilMs: number })[] {
  const series = [
    [restartsMs, LastingReason.MachineKeepsRestarting()],
    [reconnectionsMs, LastingReason.ConnectionUnstable()],
  ] as const;
  return series.flatMap(([times, reason]) => {
    if (times.length < OUTAGES) return [];
    const longestMs = Math.max(...times.map((ms, at) => ms - (times[at - 1] ?? ms)));
    const quietMs = Math.min(QUIET_MS.most, Math.max(QUIET_MS.least, 2 * longestMs));
    const untilMs = Math.max(...times) + quietMs;
    return nowMs < untilMs ? { item: "", reason, untilMs } : [];
  });
}
