// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints benchmark results, and reads the resource usage of a process from Linux. @module */

import { systemClock } from "../../lib/base/clock.ts";

/** Kernel ticks of /proc/PID/stat; 100 a second on every Linux that Deno runs on. */
const TICK_MS = 10;

/** Quick mode: shorter measurements of the same work, with less precise results. */
const IS_QUICK = Deno.env.get("BATUTA_BENCH_QUICK") === "1";

/** Returns `quick` in quick mode, otherwise `full`. */
export function sized<T>(full: T, quick: T): T {
  return IS_QUICK ? quick : full;
}

/** The result of a reference implementation, measured just before or after, in the same unit. */
export interface PeerValue {
  readonly peer: string;
  readonly peerValue: number;
}

/** Prints one figure as a line of JSON. */
export function report(name: string, value: number, unit: string, peer?: PeerValue): void {
  console.log(JSON.stringify({ name, value, unit, ...peer }));
}

/** The median; for an even count, the upper of the two middle values. */
export function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? NaN;
}

/**
 * CPU time of a process so far, of all its threads, in ms. With `children`, the time of the
 * descendants that have exited.
 */
export async function cpuMs(pid: number, of: "own" | "children" = "own"): Promise<number> {
  const stat = await Deno.readTextFile(`/proc/${pid}/stat`);
  // The process name before these fields may contain spaces and parentheses.
  const [user, system] = stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(
    of === "own" ? 11 : 13,
  );
  return (Number(user) + Number(system)) * TICK_MS;
}

/** The share of one core that a process uses in the next `ms`. */
export async function idleShare(pid: number, ms: number): Promise<number> {
  const beforeMs = await cpuMs(pid);
  await systemClock.sleep(ms);
  return (await cpuMs(pid) - beforeMs) / ms;
}

/** Resident memory of a process in KiB. */
export async function residentKib(
  pid: number,
  part: "VmRSS" | "VmHWM" | "RssAnon" = "VmRSS",
): Promise<number> {
  const status = await Deno.readTextFile(`/proc/${pid}/status`);
  const text = new RegExp(`^${part}:\\s*(\\d+) kB$`, "m").exec(status)?.[1];
  if (text === undefined) throw new Error(`Process ${pid} has no resident memory`);
  return Number(text);
}
