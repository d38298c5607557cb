// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures server load when all clusters are created, scaled up, patched, scaled down and deleted
 * at once.
 *
 * Usage: `clusters_bench.ts [CLUSTERS…]`. Each number runs with a new server and five emulated
 * machines per cluster. With `BATUTA_BENCH_BASELINE`, that executable takes turns with the current
 * one, and each figure is the median of three rounds, or of `BATUTA_BENCH_ROUNDS`.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import {
  hasPassed,
  type Life,
  MACHINES_OF_A_CLUSTER,
  type Phase,
  PHASES,
} from "../support/cluster_life.ts";
import { writeExecutable } from "../support/program.ts";
import { type ServerProcess, startServerProcess } from "../support/server_process.ts";
import { describeCounts, readCounts, totalOf } from "./clusters_counts.ts";
import { cpuMs, median, report, residentKib, sized } from "./figures.ts";
import { logUnexpectedExit, untilAll } from "./fleet_client.ts";
import { BASELINE, createLauncher, type Launcher } from "./fleet_launcher.ts";
import { startProgram } from "./line_process.ts";

/** The emulated members of a cluster share one in-memory etcd, so all must run in one process. */
const MAX_CLUSTERS = 500;
const PHASE_MS = 15 * 60_000;

/** The number of clusters that a user creates at once in ordinary use. */
const HANDFUL = 5;

/** The time without requests after which the server counts as idle. */
const IDLE_MS = sized(45_000, 1_000);

/** The threads that live as long as the server: the main thread, its workers, and V8's helpers. */
const PERMANENT_THREAD = /^(worker-|V8 )/;

/**
 * The CPU time of the runtime's pool of blocking threads, which generates the RSA keys. Idle threads
 * of the pool exit, so it is the difference between the process and its other threads.
 */
async function poolCpuMs(pid: number): Promise<number> {
  let otherMs = 0;
  for await (const { name } of Deno.readDir(`/proc/${pid}/task`)) {
    const read = (file: string) =>
      Deno.readTextFile(`/proc/${pid}/task/${name}/${file}`).catch(() => "");
    if (name !== String(pid) && !PERMANENT_THREAD.test(await read("comm"))) continue;
    otherMs += Number((await read("schedstat")).split(" ")[0]) / 1e6;
  }
  return await cpuMs(pid) - otherMs;
}

/** Runs a phase. Polls one cluster at a time, to add little load. */
async function pass({ state }: ServerProcess, lives: readonly Life[], phase: Phase): Promise<void> {
  const deadlineMs = Date.now() + PHASE_MS;
  for (const life of lives) await phase.begin(state, life);
  for (const life of lives) {
    while (!await hasPassed(state, life, phase)) {
      await systemClock.sleep(200);
      if (Date.now() < deadlineMs) continue;
      const reasons = (await findResources(state, ControllerWait))
        .filter(({ spec }) => spec.state !== "declined" && life.machines.includes(spec.itemId))
        .map(({ spec }) => spec.reason);
      throw new Error(`Cluster ${life.name} is not ${phase.name} in time: ${reasons.join("; ")}`);
    }
  }
}

/** Records one figure of a round. */
type Note = (name: string, value: number, unit: string) => void;

async function measure(program: string, clusters: number, note: Note): Promise<void> {
  const count = clusters * MACHINES_OF_A_CLUSTER;
  await using server = await startServerProcess({ program, serviceAccountKeyType: "auto" });
  logUnexpectedExit(server);
  const { state, kernelArgs, pid, apiPort } = server;
  await using cleanup = new AsyncDisposableStack();
  const start = (module: string) => cleanup.adopt(startProgram(module), (one) => one.stop("kill"));
  const [lab, asker] = [start("./fleet_machines.ts"), start("./answer_times.ts")];
  await lab.ask({ kernelArgs, count, bindAddress: "127.0.0.1" });
  const joined = { type: NodeUniqueTokenStatus, holds: () => true };
  await untilAll(state, joined, count, AbortSignal.timeout(PHASE_MS));
  const ids = (await state.list(Machine)).map(({ metadata }) => metadata.id);
  const lives = Array.from({ length: clusters }, (_, number) => ({
    name: `c${number}`,
    // All machines share one thread, so their latency grows with their number.
    trial: `${Math.max(18, Math.ceil(clusters * 0.3))}s`,
    machines: ids.splice(0, MACHINES_OF_A_CLUSTER),
  }));
  const url = `http://127.0.0.1:${apiPort}/healthz`;
  await asker.ask(url);
  note("RSS before", await residentKib(pid) / 1024, "MiB");
  const before = await readCounts(apiPort);
  const [serverMs, poolMs, labMs] = [await cpuMs(pid), await poolCpuMs(pid), await cpuMs(lab.pid)];
  for (const phase of PHASES) {
    const startMs = performance.now();
    await pass(server, lives, phase);
    const seconds = (performance.now() - startMs) / 1000;
    note(phase.name, seconds, "s");
    console.error(`${phase.name} after ${seconds.toFixed(0)} s`);
  }
  const [usedMs, keysMs] = [await cpuMs(pid) - serverMs, await poolCpuMs(pid) - poolMs];
  const each = (ms: number): number => ms / 1000 / clusters;
  note("CPU per cluster", each(usedMs), "s");
  note("CPU of the emulated machines per cluster", each(await cpuMs(lab.pid) - labMs), "s");
  note("CPU per cluster without RSA keys", each(usedMs - keysMs), "s");
  const times = (await asker.ask(url) as number[]).sort((a, b) => a - b);
  note("p99 latency of /healthz", times[Math.floor(times.length * 0.99)] ?? NaN, "ms");
  note("longest stall of /healthz", times.at(-1) ?? NaN, "ms");
  const counts = await readCounts(apiPort, before);
  note("reconciles per cluster", totalOf(counts, "wakeups") / clusters, "reconciles");
  note("writes per cluster", totalOf(counts, "writes") / clusters, "writes");
  console.error(describeCounts(counts, clusters));
  note("peak RSS", await residentKib(pid, "VmHWM") / 1024, "MiB");
  await systemClock.sleep(IDLE_MS);
  note("idle RSS afterwards", await residentKib(pid) / 1024, "MiB");
  await createAgain(server, lives.slice(0, HANDFUL), note);
}

/** Creates clusters on a quiet server, and reports how long their machines wait to be configured. */
async function createAgain(
  { state }: ServerProcess,
  lives: readonly Life[],
  note: Note,
): Promise<void> {
  const [creation] = PHASES;
  if (creation === undefined) return;
  const startMs = performance.now();
  for (const life of lives) await creation.begin(state, life);
  const configuring = { type: ClusterMachineConfigStatus, holds: () => true };
  const count = lives.length * creation.members.length;
  await untilAll(state, configuring, count, AbortSignal.timeout(PHASE_MS));
  note(`configurations of ${lives.length} more clusters`, performance.now() - startMs, "ms");
}

/** Measures one size with each executable in turn, and reports the medians. */
async function compare(launcher: Launcher, clusters: number, rounds: number): Promise<void> {
  const figures = new Map<string, { unit: string; baseline: number[]; current: number[] }>();
  for (let round = 1; round <= rounds; round++) {
    for (const release of BASELINE ? ["baseline", "current"] as const : ["current"] as const) {
      console.error(`${release}, round ${round} of ${rounds}`);
      await launcher.select(release);
      // The first start of an executable compiles it, which inflates its memory and CPU time.
      if (round === 1) {
        await (await startServerProcess({ program: launcher.path }))[Symbol.asyncDispose]();
      }
      await measure(launcher.path, clusters, (name, value, unit) => {
        const figure = figures.get(name) ?? { unit, baseline: [], current: [] };
        figure[release].push(value);
        figures.set(name, figure);
      });
    }
  }
  const size = `${clusters} clusters, ${clusters * MACHINES_OF_A_CLUSTER} machines`;
  for (const [name, { unit, baseline, current }] of figures) {
    const peer = BASELINE ? { peer: "baseline", peerValue: median(baseline) } : undefined;
    report(`${size}: ${name}`, median(current), unit, peer);
  }
}

if (import.meta.main) {
  const sizes = Deno.args.length > 0 ? Deno.args : [sized("20", "2")];
  const wrong = sizes.find((size) => !/^[1-9]\d*$/.test(size) || Number(size) > MAX_CLUSTERS);
  if (wrong !== undefined) {
    throw new Error(
      `"${wrong}" is not a valid size: give a number of clusters from 1 to ${MAX_CLUSTERS}`,
    );
  }
  const rounds = Deno.env.get("BATUTA_BENCH_ROUNDS")?.trim() || (BASELINE ? sized("3", "1") : "1");
  if (!/^[1-9]\d*$/.test(rounds)) {
    throw new Error(`BATUTA_BENCH_ROUNDS is "${rounds}": give a whole number of at least 1`);
  }
  const directory = await Deno.makeTempDir();
  try {
    await writeExecutable(`${directory}/batuta`);
    const launcher = createLauncher(`${directory}/batuta`);
    for (const size of sizes) await compare(launcher, Number(size), Number(rounds));
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
