// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the server's resource usage for a fleet: while it joins, when idle, and after a restart.
 *
 * Usage: `fleet_bench.ts [SIZE…]`. Each size runs with a new compiled server on SQLite. A size is a
 * number of machines; `1000+4000` adds them in steps; `100:15` creates 15 clusters of them. The
 * emulated machines run in other processes, with real tunnels and sessions. `20:3x500` copies the
 * state of such a fleet 500 times, and simulates the connections. `100:15-create` only creates the
 * clusters, and `100:15-overload` adds a restart on a tenth of a core.
 * `docs/internals/benchmarks.md` has the method and the variables.
 *
 * @module
 */

import { writeFile } from "node:fs/promises";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { BARE_METAL, type Hardware } from "../../lab/hardware.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_READY_TO_USE } from "../../resources/labels.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { Machine, MachineStatus } from "../../resources/machine/machine.ts";
import { startServerProcess } from "../support/server_process.ts";
import { writeExecutable } from "../support/program.ts";
import { cpuMs, median, residentKib, sized } from "./figures.ts";
import {
  countCopyWrites,
  createCluster,
  type Goal,
  logUnexpectedExit,
  untilAll,
  untilAllHave,
  untilNamed,
} from "./fleet_client.ts";
import { BASELINE, createLauncher, type Launcher, type Release } from "./fleet_launcher.ts";
import { createMembers } from "./fleet_members.ts";
import { measureMembers } from "./fleet_restarts.ts";
import type { SimulationFigures } from "./fleet_simulation.ts";
import {
  cpuOf,
  HAS_IDLE_PHASES,
  HAS_SESSION,
  inTime,
  labOf,
  MACHINES_OF_A_PROCESS,
  measureIdle,
  ROUNDS,
  secondsSince,
  settle,
  SETTLE_MS,
  show,
  showIdle,
  type Site,
  until,
  untilQuiet,
} from "./fleet_site.ts";
import { type LineProcess, startProgram } from "./line_process.ts";

const SIZES = sized(["100", "1000+4000", "20:3x500"], ["20", "7:1x5"]);

/** The time limit for the default sizes, in ms. Results up to that point are kept. */
const USUAL_MS = 520_000;

/** After a cluster is ready, its node and etcd member resources are written within this time. */
const LAST_WRITES_MS = 5_000;

/** With fewer machines, their idle cost is too small to tell apart from the server's own. */
const RESTING_MACHINES = sized(200, 0);

const READY: Goal = {
  type: MachineStatus,
  holds: ({ metadata }) => LABEL_READY_TO_USE in metadata.labels,
};
const HAS_TOKEN: Goal = { type: NodeUniqueTokenStatus, holds: () => true };
const IS_MEMBER: Goal = {
  type: ClusterMachineStatus,
  holds: (raw) => raw.decode(ClusterMachineStatus.schema).ready,
};

const RUNS: Goal = { type: ClusterStatus, holds: (raw) => raw.decode(ClusterStatus.schema).ready };
const IS_WATCHED: Goal = { type: KubernetesStatus, holds: () => true };

/**
 * Starts processes for more machines. The returned function boots them and waits until they join.
 */
async function prepareJoin(
  site: Site,
  added: number,
  hardware: Partial<Hardware> = {},
): Promise<() => Promise<unknown>> {
  const { kernelArgs } = site.server;
  const orders: { readonly lab: LineProcess; readonly count: number; readonly seed: string }[] = [];
  for (const total = site.machines + added; site.machines < total;) {
    const index = Math.floor(site.machines / MACHINES_OF_A_PROCESS);
    const lab = labOf(site, site.machines);
    const count = Math.min(total, (index + 1) * MACHINES_OF_A_PROCESS) - site.machines;
    orders.push({ lab, count, seed: `${site.machines += count}` });
  }
  await Promise.all(orders.map(({ lab }) => lab.ask({ kernelArgs, count: 0 })));
  const powerOn = async (): Promise<void> => {
    for (const { lab, count, seed } of orders) await lab.ask({ kernelArgs, count, seed, hardware });
  };
  return () => Promise.all([powerOn(), until(site, READY), until(site, HAS_TOKEN)]);
}

/** Returns the server's peak RSS so far, in KiB. */
async function measureJoin(site: Site, added: number): Promise<number> {
  const { server: { pid }, labs } = site;
  const who = site.machines === 0 ? "" : `the last ${added} `;
  const join = await prepareJoin(site, added);
  const name = `${site.machines} machines`;
  const [serverMs, labMs, startMs] = [await cpuMs(pid), await cpuOf(labs), performance.now()];
  await join();
  show(`${name}: ${who}joined, with inventory and token`, secondsSince(startMs), "s");
  show(`${name}: CPU of a join`, (await cpuMs(pid) - serverMs) / added, "ms", {
    peer: "emulated machine",
    peerValue: (await cpuOf(labs) - labMs) / added,
  });
  const peakKib = await residentKib(pid, "VmHWM");
  show(`${name}: peak RSS`, peakKib / 1024, "MiB");
  return peakKib;
}

async function measureRestart(site: Site): Promise<void> {
  const { server, labs } = site;
  const name = `${site.machines} machines`;
  await server.end("SIGKILL");
  // Statuses survive the restart, so only a change made meanwhile proves that they are current.
  const rename = "renamed";
  const renamed = (await Promise.all(labs.map((lab) => lab.ask({ rename })))).flat() as string[];
  const [labMs, startMs] = [await cpuOf(labs), performance.now()];
  await server.start();
  logUnexpectedExit(server);
  show(`${name}: API ready after SIGKILL`, secondsSince(startMs), "s");
  await until(site, HAS_SESSION);
  await untilAllHave(server.state, MachineStatus, LABEL_READY_TO_USE, site.signal);
  await untilNamed(server.state, renamed, rename, site.signal);
  show(`${name}: reconnected after SIGKILL`, secondsSince(startMs), "s");
  show(`${name}: CPU of reconnecting`, await cpuMs(server.pid) / 1000, "s", {
    peer: "emulated machines",
    peerValue: (await cpuOf(labs) - labMs) / 1000,
  });
  show(`${name}: CPU until the server is quiet`, await untilQuiet(site) / 1000, "s");
  // Checks that no machine is missing. Listing them all is not part of the measured restart.
  await until(site, READY);
  const again = await countCopyWrites(server.state) - renamed.length;
  show(`${name}: unchanged resources rewritten`, again, "");
  show(`${name}: RSS after reconnecting`, await residentKib(server.pid) / 1024, "MiB");
}

/** Stops the server and machines, then simulates `times` copies of their state. */
async function endForSimulation(site: Site, times: number) {
  const { server, labs } = site;
  await server.end("SIGKILL");
  await Promise.all(labs.splice(0).map((lab) => lab.stop("kill")));
  const simulation = startProgram("./fleet_simulation.ts");
  labs.push(simulation);
  const { configPath, stateKey } = server;
  return await inTime(site, simulation.ask({ configPath, stateKey, times })) as SimulationFigures;
}

async function makeClusters(site: Site, clusters: number): Promise<void> {
  const { state } = site.server;
  const ids = (await state.list(Machine)).map(({ metadata }) => metadata.id);
  for (let number = 0; number < clusters; number++) {
    await createCluster(state, `c${number}-fleet`, ids.filter((_, at) => at % clusters === number));
  }
  await until(site, IS_MEMBER);
  for (const goal of [RUNS, IS_WATCHED]) await untilAll(state, goal, clusters, site.signal);
}

async function measureSimulated(site: Site, { steps, clusters, times }: Size): Promise<void> {
  for (const added of steps) await (await prepareJoin(site, added))();
  if (clusters > 0) await makeClusters(site, clusters);
  await systemClock.sleep(LAST_WRITES_MS);
  const figures = await endForSimulation(site, times);
  const name = `${site.machines * times} machines in ${clusters * times} clusters, simulated`;
  show(`${name}: resources`, figures.resources, "");
  show(`${name}: CPU of first reconciles`, figures.startMs / 1000, "s");
  show(`${name}: peak RSS`, figures.mostKib / 1024, "MiB");
  show(`${name}: idle RSS`, figures.residentKib / 1024, "MiB");
  show(`${name}: idle CPU`, figures.share * 100, "% of a core");
}

/** Runs the timed measurements. Returns the idle measurement, which does not depend on timing. */
async function measureReal(site: Site, { steps }: Size): Promise<() => Promise<void>> {
  let beforeKib: number | undefined;
  for (const added of steps) {
    const peakKib = await measureJoin(site, added);
    const name = `${site.machines} machines: peak RSS per added machine`;
    if (beforeKib !== undefined) show(name, (peakKib - beforeKib) * 1.024 / added, "KB");
    beforeKib = peakKib;
  }
  await measureRestart(site);
  if (!HAS_IDLE_PHASES || site.machines < RESTING_MACHINES) return () => Promise.resolve();
  return async () => {
    await settle(site);
    showIdle(`${site.machines} machines`, await measureIdle(site));
  };
}

/** The growth of the peak RSS per machine of the last step, in KB. */
async function burstOf(program: string, steps: readonly number[], shared: Shared): Promise<number> {
  await using cleanup = new AsyncDisposableStack();
  const site = await openSite(cleanup, program, shared);
  let [beforeKib, peakKib] = [0, await residentKib(site.server.pid, "VmHWM")];
  for (const added of steps) {
    await (await prepareJoin(site, added, BARE_METAL))();
    [beforeKib, peakKib] = [peakKib, await residentKib(site.server.pid, "VmHWM")];
  }
  const kb = (peakKib - beforeKib) * 1.024 / (steps.at(-1) ?? NaN);
  console.error(`  peak RSS from ${beforeKib >> 10} to ${peakKib >> 10} MiB: ${Math.round(kb)} KB`);
  return kb;
}

/** The server's CPU time to create a member on a new server, in ms. */
async function creationOf(program: string, size: Size, shared: Shared): Promise<number> {
  await using cleanup = new AsyncDisposableStack();
  const site = await openSite(cleanup, program, shared);
  const beforeMs = await cpuMs(site.server.pid);
  await createMembers(site, size.steps.reduce((sum, added) => sum + added), size.clusters);
  return (await cpuMs(site.server.pid) - beforeMs) / site.machines;
}

/** Reports the median of a measurement on new servers, beside that of the baseline. */
async function compare(
  launcher: Launcher,
  name: string,
  unit: string,
  measure: () => Promise<number>,
): Promise<void> {
  const of = async (release: Release): Promise<number> => {
    await launcher.select(release);
    const rounds = [];
    while (rounds.length < ROUNDS) rounds.push(await measure());
    return median(rounds);
  };
  const own = await of("current");
  show(
    name,
    own,
    unit,
    BASELINE ? { peer: "baseline", peerValue: await of("baseline") } : undefined,
  );
}

type Shared = Pick<Site, "signal" | "emptyKib">;

async function openSite(
  cleanup: AsyncDisposableStack,
  program: string,
  shared: Shared,
): Promise<Site> {
  const server = cleanup.use(await startServerProcess({ program }));
  logUnexpectedExit(server);
  const site: Site = { ...shared, server, labs: [], machines: 0 };
  cleanup.defer(async () => void await Promise.all(site.labs.map((lab) => lab.stop("kill"))));
  return site;
}

interface Size {
  readonly only: string | undefined;
  readonly steps: readonly number[];
  readonly clusters: number;
  /** 0 for a fleet that is not simulated. */
  readonly times: number;
}

function parseSize(size: string): Size {
  if (
    !/^[1-9]\d*(?:\+[1-9]\d*)*(?:-metal|:[1-9]\d*-(?:create|overload)|(?::\d+)?(?:x[1-9]\d{0,3})?)$/
      .test(size)
  ) {
    throw new Error(
      `"${size}" is not a valid size: use 1000, 1000+4000, 100+400-metal, 100:15 for clusters, 100:15-create, 100:15-overload, or 20:3x500`,
    );
  }
  const [numbers = "", only] = size.split("-");
  const [fleet = "", times = "0"] = numbers.split("x");
  const [machines = "", clusters = "0"] = fleet.split(":");
  const steps = machines.split("+").map(Number);
  if (Number(clusters) > steps.reduce((sum, added) => sum + added)) {
    throw new Error(`"${size}" has more clusters than machines: write the machines first`);
  }
  return { steps, clusters: Number(clusters), times: Number(times), only };
}

/**
 * Measures the idle RSS of servers without machines, in KiB. They idle during the first sizes
 * without affecting them.
 */
async function measureEmpty(program: string): Promise<Record<Release, number>> {
  const of = async (executable: string): Promise<[number, number]> => {
    // Each gets its own copy, as in production: pages shared with another process are not released.
    await using cleanup = new AsyncDisposableStack();
    const copy = cleanup.adopt(await Deno.makeTempFile(), Deno.remove);
    await writeFile(copy, await Deno.readFile(executable), { flush: true });
    await Deno.chmod(copy, 0o755);
    const { pid } = cleanup.use(await startServerProcess({ program: copy }));
    await systemClock.sleep(2 * SETTLE_MS);
    return [await residentKib(pid), await residentKib(pid, "RssAnon")];
  };
  const [own, baseline] = await Promise.all([of(program), BASELINE ? of(BASELINE) : undefined]);
  for (const [at, what] of [[0, "idle RSS"], [1, "idle anonymous RSS"]] as const) {
    const peer = baseline && { peer: "baseline", peerValue: baseline[at] / 1024 };
    show(`no machines: ${what}`, own[at] / 1024, "MiB", peer);
  }
  return { current: own[0], baseline: (baseline ?? own)[0] };
}

async function measure(
  sizes: readonly Size[],
  launcher: Launcher,
  shared: Shared,
): Promise<void> {
  let before: Promise<unknown> = Promise.resolve();
  await using waiting = new AsyncDisposableStack();
  const memberRests: (() => Promise<void>)[] = [];
  for (const size of sizes) {
    // Idle measurements and simulations count CPU time and bytes, so they can run concurrently.
    if (size.times === 0) await before;
    const machines = size.steps.join("+");
    if (size.only === "metal") {
      const name = `${machines} bare-metal machines: peak RSS per added machine`;
      await compare(launcher, name, "KB", () => burstOf(launcher.path, size.steps, shared));
      continue;
    }
    if (size.only === "create") {
      const name = `${machines} members of ${size.clusters} clusters: CPU to create a member`;
      await compare(launcher, name, "ms", () => creationOf(launcher.path, size, shared));
      continue;
    }
    const hasMembers = size.clusters > 0 && size.times === 0;
    await using cleanup = new AsyncDisposableStack();
    await launcher.select(hasMembers ? "baseline" : "current");
    const site = await openSite(cleanup, launcher.path, shared);
    if (hasMembers) {
      const rest = await measureMembers(site, launcher, size);
      if (!HAS_IDLE_PHASES) continue;
      // These fleets idle together at the end, which saves minutes.
      memberRests.push(rest);
      waiting.use(cleanup.move());
      continue;
    }
    const rest = size.times === 0
      ? (await measureReal(site, size))()
      : measureSimulated(site, size);
    const held = cleanup.move();
    before = Promise.all([before, rest.finally(() => held.disposeAsync())]);
    before.catch(() => {});
  }
  await before;
  await Promise.all(memberRests.map((rest) => rest()));
}

if (import.meta.main) {
  const isUsual = Deno.args.length === 0;
  const sizes = (isUsual ? SIZES : Deno.args).map(parseSize);
  await using cleanup = new AsyncDisposableStack();
  const program = await Deno.makeTempFile();
  cleanup.defer(() => Deno.remove(program));
  await writeExecutable(program);
  const signal = isUsual ? AbortSignal.timeout(USUAL_MS) : new AbortController().signal;
  const resting = HAS_IDLE_PHASES
    ? measureEmpty(program)
    : Promise.resolve({ current: NaN, baseline: NaN });
  const launcher = createLauncher(program, cleanup.adopt(await Deno.makeTempFile(), Deno.remove));
  cleanup.defer(() => Deno.remove(launcher.path));
  await measure(sizes, launcher, { signal, emptyKib: resting }).catch((error) => {
    if (!signal.aborted) throw error;
    console.error(
      `Time limit reached; pass sizes as arguments to run longer: ${formatError(error)}`,
    );
  }).finally(() => resting);
}
