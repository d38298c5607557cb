// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the longest gap between successful requests through the Kubernetes proxy, from before a
 * server ends until its successor has reconnected every machine.
 *
 * Usage: `failover_bench.ts [MEMBERS[xROUNDS]…]`. A figure is the median of three rounds by default.
 * `BATUTA_BENCH_BASELINE` names the executable of an earlier release, which gets the same fleet.
 * Servers run on the first core; machines, etcd and the client on the others.
 *
 * @module
 */

import { startEtcd } from "../../lib/cosi/store/etcd/child.ts";
import { writeExecutable } from "../support/program.ts";
import { createFleet, type Fleet, longestGapMs } from "./failover_fleet.ts";
import { copyState, type Run, startRun } from "./failover_servers.ts";
import { cpuMs, median, sized } from "./figures.ts";
import { BASELINE } from "./fleet_launcher.ts";
import { show } from "./fleet_site.ts";

const CASES = [
  { name: "restart on SQLite", signal: "SIGTERM", hasStandby: false },
  { name: "handover to a standby", signal: "SIGTERM", hasStandby: true },
  { name: "crash with a standby and a 5 s lease", signal: "SIGKILL", hasStandby: true },
] as const;

type Case = typeof CASES[number];

/** Replaces the active server. Returns the gap, and its successor's CPU time until it proxied. */
async function replace(fleet: Fleet, active: Run, start: () => Run, { signal, hasStandby }: Case) {
  const call = (until: AbortSignal): Promise<number[]> =>
    Promise.all(fleet.kubeconfigs.map((kubeconfig) => longestGapMs(kubeconfig, until)));
  const standby = hasStandby ? start() : undefined;
  await standby?.untilStandby();
  await call(AbortSignal.abort());
  const beforeMs = standby === undefined ? 0 : await cpuMs(standby.pid);
  const recovered = new AbortController();
  const gaps = call(recovered.signal);
  await active.end(signal);
  const next = standby ?? start();
  const [afterMs] = await Promise.all([
    call(AbortSignal.abort()).then(() => cpuMs(next.pid)),
    next.untilRecovered(),
  ]);
  recovered.abort();
  return { next, gap: Math.max(...await gaps) / 1000, cpu: (afterMs - beforeMs) / 1000 };
}

/** Returns the seconds of each round, by the name of the figure. */
async function measure(fleet: Fleet, program: string, rounds: number, etcd: string | undefined) {
  await using runs = new AsyncDisposableStack();
  const state = await copyState(fleet, etcd);
  const start = (): Run => runs.use(startRun(fleet, program, state));
  const figures = new Map<string, number[]>();
  let active = start();
  await active.untilRecovered();
  for (const each of CASES.filter(({ hasStandby }) => hasStandby === (etcd !== undefined))) {
    const [gaps, cpus]: [number[], number[]] = [[], []];
    figures.set(`${each.name}: gap`, gaps).set(`${each.name}: CPU until the first response`, cpus);
    for (let round = 0; round < rounds; round++) {
      const { next, gap, cpu } = await replace(fleet, active, start, each);
      console.error(`  ${program}: ${each.name}: gap ${gap.toFixed(2)} s, CPU ${cpu} s`);
      active = next;
      gaps.push(gap);
      cpus.push(cpu);
    }
  }
  return figures;
}

/** Pins this process and its descendants, with all their threads. */
function pin(pid: number | string, cores: string): void {
  const args = ["-a", "-p", "-c", cores, `${pid}`];
  if (!new Deno.Command("taskset", { args }).outputSync().success) {
    throw new Error(`Cannot pin process ${pid} to the cores ${cores}`);
  }
  const children = new Deno.Command("pgrep", { args: ["-P", `${pid}`, "deno"] }).outputSync();
  for (const child of new TextDecoder().decode(children.stdout).match(/\d+/g) ?? []) {
    pin(child, cores);
  }
}

async function measureSize(program: string, size: string, lastCore: number): Promise<void> {
  const [, members, rounds = sized(3, 1)] = /^([1-9]\d*)(?:x([1-9]))?$/.exec(size) ?? [];
  if (!members) throw new Error(`"${size}" is not a valid size: use 1000, or 1000x1 for one round`);
  await using cleanup = new AsyncDisposableStack();
  // Only the earlier release writes a state that both can open.
  const fleet = await createFleet(cleanup, BASELINE ?? program, Number(members));
  pin(Deno.pid, `${Math.min(1, lastCore)}-${lastCore}`);
  const etcd = await startEtcd({ dataDirectory: `${fleet.directory}/etcd` });
  cleanup.defer(() => etcd.close());
  for (const endpoint of [undefined, etcd.endpoint]) {
    const current = await measure(fleet, program, Number(rounds), endpoint);
    const baseline = BASELINE && await measure(fleet, BASELINE, Number(rounds), endpoint);
    for (const [name, values] of current) {
      const peer = baseline && { peer: "baseline", peerValue: median(baseline.get(name) ?? []) };
      show(`${fleet.members} members, ${name}`, median(values), "s", peer || undefined);
    }
  }
  pin(Deno.pid, `0-${lastCore}`);
}

if (import.meta.main) {
  await using cleanup = new AsyncDisposableStack();
  const program = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
  await writeExecutable(program);
  const lastCore = navigator.hardwareConcurrency - 1;
  for (const size of Deno.args.length > 0 ? Deno.args : ["3"]) {
    await measureSize(program, size, lastCore);
  }
}
