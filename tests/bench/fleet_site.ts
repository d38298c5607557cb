// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server with its emulated machines, and the measurements that all kinds of fleets share. @module */

import { once } from "node:events";
import { systemClock } from "../../lib/base/clock.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { formatValue } from "../../scripts/bench_table.ts";
import type { ServerProcess } from "../support/server_process.ts";
import { cpuMs, type PeerValue, report, residentKib, sized } from "./figures.ts";
import { findDown, type Goal, untilAll } from "./fleet_client.ts";
import type { Release } from "./fleet_launcher.ts";
import { type LineProcess, startProgram } from "./line_process.ts";

/** Machines per process: limited by the heap, and extra processes compete for the CPU caches. */
export const MACHINES_OF_A_PROCESS = 5_000;

/** The machines compete with the server for CPU but not for memory, so they run GC less often. */
export const LAB_ENVIRONMENT = {
  DENO_V8_FLAGS: [
    "--min-semi-space-size=64",
    "--max-semi-space-size=64",
    "--no-parallel-scavenge",
    "--initial-old-space-size=4000",
    "--max-old-space-size=6000",
    "--fast-properties-soft-limit=64",
  ].join(),
  GLIBC_TUNABLES: "glibc.malloc.mxfast=0:glibc.malloc.tcache_count=1000",
};

export const HAS_IDLE_PHASES = Deno.env.get("BATUTA_BENCH_IDLE") !== "0";

/** The idle measurement lasts one WireGuard rekey interval, in ms. */
export const REST_MS = sized(125_000, 2_000);

/**
 * After this time, machines have probed their connections and noticed those that a restart closed.
 */
const PROBED_MS = sized(15_000, 0);

/** After a burst, event connections close and garbage is collected within this time. */
export const SETTLE_MS = sized(45_000, 1_000);

/** A repeated measurement is the median of this many. */
export const ROUNDS = Number(Deno.env.get("BATUTA_BENCH_ROUNDS") ?? sized(3, 1));

const PROGRESS_MS = 10_000;

/** A session status is not stored, so it proves a connection to the running server. */
export const HAS_SESSION: Goal = {
  type: TalosSessionStatus,
  holds: (raw) => raw.decode(TalosSessionStatus.schema).connected,
};

/** A server with its machines. */
export interface Site {
  readonly server: ServerProcess;
  readonly labs: LineProcess[];
  readonly signal: AbortSignal;
  /** The idle RSS of a server without machines. */
  readonly emptyKib: Promise<Record<Release, number>>;
  machines: number;
}

/** Waits until the resources of all machines meet a goal. */
export function until({ server, machines, signal }: Site, goal: Goal): Promise<void> {
  return untilAll(server.state, goal, machines, signal);
}

/** Waits for an answer until the time limit. */
export async function inTime({ signal }: Site, answer: Promise<unknown>): Promise<unknown> {
  const late = signal.aborted ? Promise.resolve() : once(signal, "abort");
  return await Promise.race([answer, late.then(() => signal.throwIfAborted())]);
}

/** The CPU time of processes so far, in ms. */
export async function cpuOf(processes: readonly { readonly pid: number }[]): Promise<number> {
  return (await Promise.all(processes.map(({ pid }) => cpuMs(pid)))).reduce((a, b) => a + b, 0);
}

/** The time since a reading of `performance.now()`. */
export function secondsSince(startMs: number): number {
  return (performance.now() - startMs) / 1000;
}

/** The process with the machine of this number, counted from 0. Starts it on first use. */
export function labOf(
  { labs }: Site,
  machine: number,
  perProcess = MACHINES_OF_A_PROCESS,
): LineProcess {
  const index = Math.floor(machine / perProcess);
  return labs[index] ??= startProgram("./fleet_machines.ts", LAB_ENVIRONMENT);
}

/** Sends a request to every process of machines, and returns the answers. */
export async function askLabs(site: Site, request: unknown): Promise<unknown[]> {
  return await inTime(site, Promise.all(site.labs.map((lab) => lab.ask(request)))) as unknown[];
}

/** Reports a figure and also prints it at once, so that a run that fails later does not lose it. */
export function show(name: string, value: number, unit: string, peer?: PeerValue): void {
  report(name, value, unit, peer);
  const beside = peer === undefined ? "" : ` (${peer.peer}: ${formatValue(peer.peerValue)})`;
  console.error(`${name}: ${formatValue(value)} ${unit}${beside}`);
}

/** Prints the progress of a step and the usage of all processes, until it is disposed. */
export function showProgress(
  { server, labs }: Pick<Site, "server" | "labs">,
  describe: () => string,
): Disposable {
  const startMs = performance.now();
  const usageOf = async ({ pid }: { readonly pid: number }): Promise<string> =>
    `${Math.round(await cpuMs(pid) / 1000)} s of CPU, ${await residentKib(pid) >> 10} MiB`;
  const timer = setInterval(async () => {
    const [own, ...others] = await Promise.all(
      [server, ...labs].map((each) => usageOf(each).catch(() => "not running")),
    );
    const time = `${Math.round(secondsSince(startMs))} s`;
    console.error(`  ${time}: ${describe()}; server: ${own}; machines: ${others.join(" and ")}`);
  }, PROGRESS_MS);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

/** Waits until the effects of a restart are over. */
export async function settle(site: Site): Promise<void> {
  using _ = showProgress(site, () => "settling");
  // Reopen the kernel log connections: otherwise each idle machine has one connection, not two.
  await systemClock.sleep(PROBED_MS, site.signal);
  await askLabs(site, { log: "the server is back" });
  await systemClock.sleep(SETTLE_MS, site.signal);
}

/** The server's CPU usage during one idle period, in percent of a core. */
export async function idleCpu(site: Site): Promise<number> {
  using _ = showProgress(site, () => "idle");
  const beforeMs = await cpuMs(site.server.pid);
  await systemClock.sleep(REST_MS, site.signal);
  site.signal.throwIfAborted();
  return (await cpuMs(site.server.pid) - beforeMs) / REST_MS * 100;
}

const IDLE_FIGURES = [
  ["percent", "idle CPU", "% of a core"],
  ["mib", "idle RSS", "MiB"],
  ["kbEach", "idle RSS per machine", "KB"],
  ["down", "healthy machines reported as down while idle", ""],
] as const;

export type Idle = Readonly<Record<typeof IDLE_FIGURES[number][0], number>>;

/** Measures the CPU and memory usage of a settled fleet. */
export async function measureIdle(site: Site, release: Release = "current"): Promise<Idle> {
  const stop = new AbortController();
  const [percent, down] = await Promise.all([
    idleCpu(site).finally(() => stop.abort()),
    findDown(site.server.state, "now", stop.signal),
  ]);
  const kib = await residentKib(site.server.pid);
  const kbEach = (kib - (await site.emptyKib)[release]) * 1.024 / site.machines;
  const idle = { percent, mib: kib / 1024, kbEach, down: down.size };
  console.error(`  ${IDLE_FIGURES.map(([key]) => `${key} ${idle[key].toFixed(1)}`).join(", ")}`);
  return idle;
}

/** Reports the usage of an idle fleet. */
export function showIdle(name: string, own: Idle, baseline?: Idle): void {
  for (const [key, what, unit] of IDLE_FIGURES) {
    const peer = baseline && { peer: "baseline", peerValue: baseline[key] };
    show(`${name}: ${what}`, own[key], unit, peer);
  }
}

/**
 * Waits until deferred work is done: for two seconds, the server has opened no watch on a machine,
 * and has used little more CPU than an idle one. Returns its CPU time before those seconds, in ms.
 */
export async function untilQuiet(site: Site): Promise<number> {
  using _ = showProgress(site, () => "waiting for deferred work");
  const [windowMs, share] = [2_000, 0.1 + site.machines / 12_500];
  const read = async () => ({
    watches: (await askLabs(site, { calls: ["State/Watch"] })).join(),
    ms: await cpuMs(site.server.pid),
  });
  for (let before = await read();;) {
    await systemClock.sleep(windowMs, site.signal);
    const now = await read();
    if (now.watches === before.watches && now.ms - before.ms < share * windowMs) return before.ms;
    before = now;
  }
}
