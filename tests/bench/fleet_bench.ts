// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What a fleet costs the server: when it is powered on, at rest, and after a restart.
 *
 * Usage: `fleet_bench.ts [SIZE…]`, each with a packed server of its own on SQLite. A size is a number of
 * machines; `1000+4000` adds them in steps, with the restart before the last; `100:15` makes clusters.
 * The lab's machines run in further processes, with real tunnels and sessions.
 *
 * @module
 */

import { systemClock } from "../../base/clock.ts";
import { formatError } from "../../base/errors.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import { LABEL_READY_TO_USE } from "../../resources/labels.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/node_unique_token_status.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session_status.ts";
import { compile } from "../../scripts/compile.ts";
import { type ServerProcess, startServerProcess } from "../integration/server_process.ts";
import { cpuMs, report, residentKib, sized } from "./figures.ts";
import { countCopyWrites, createCluster, type Goal, untilAll } from "./fleet_client.ts";
import { type LineProcess, startProgram } from "./line_process.ts";

const SIZES = sized(["100", "1000+4000+5000"], ["20"]);

/** The usual sizes end after this time, in ms; what was measured until then counts. */
const USUAL_MS = 450_000;

/** Machines of one process, whose heap has to hold them. */
const MACHINES_OF_A_PROCESS = 2_500;

/** One round of the machines' keepalives, in ms. */
const REST_MS = sized(25_000, 2_000);

/** After a rush, connections for events are closed and memory is collected within this time. */
const SETTLE_MS = sized(25_000, 1_000);

const READY: Goal = {
  type: MachineStatus,
  holds: ({ metadata }) => LABEL_READY_TO_USE in metadata.labels,
};
const HAS_TOKEN: Goal = { type: NodeUniqueTokenStatus, holds: () => true };
const HAS_SESSION: Goal = {
  type: TalosSessionStatus,
  holds: (raw) => raw.decode(TalosSessionStatus.schema).connected,
};
const IS_MEMBER: Goal = {
  type: ClusterMachineStatus,
  holds: (raw) => raw.decode(ClusterMachineStatus.schema).ready,
};

/** A server with its machines. */
interface Site {
  readonly server: ServerProcess;
  readonly labs: LineProcess[];
  readonly signal: AbortSignal;
  machines: number;
}

function until({ server, machines, signal }: Site, goal: Goal): Promise<void> {
  return untilAll(server.state, goal, machines, signal);
}

async function cpuOf(processes: readonly { readonly pid: number }[]): Promise<number> {
  return (await Promise.all(processes.map(({ pid }) => cpuMs(pid)))).reduce((a, b) => a + b, 0);
}

async function measureJoin(site: Site, added: number): Promise<void> {
  const { server, server: { kernelArgs } } = site;
  const labs = Array.from(
    { length: Math.ceil(added / MACHINES_OF_A_PROCESS) },
    () => startProgram("./fleet_machines.ts"),
  );
  site.labs.push(...labs);
  await Promise.all(labs.map((lab) => lab.ask({ kernelArgs, count: 0 })));
  const name = `${site.machines + added} machines`;
  const who = site.machines === 0 ? "" : `the last ${added} `;
  site.machines += added;
  const [serverMs, labMs, startMs] = [
    await cpuMs(server.pid),
    await cpuOf(labs),
    performance.now(),
  ];
  const powerOn = async (): Promise<void> => {
    for (const [index, lab] of labs.entries()) {
      const count = Math.min(MACHINES_OF_A_PROCESS, added - index * MACHINES_OF_A_PROCESS);
      await lab.ask({ kernelArgs, count, seed: `${site.machines}/${index}` });
    }
  };
  await Promise.all([powerOn(), until(site, READY), until(site, HAS_TOKEN)]);
  report(
    `${name}: ${who}joined, with inventory and token`,
    (performance.now() - startMs) / 1000,
    "s",
  );
  report(`${name}: CPU of a join`, (await cpuMs(server.pid) - serverMs) / added, "ms", {
    peer: "the machine's side",
    peerValue: (await cpuOf(labs) - labMs) / added,
  });
  report(`${name}: resident server`, await residentKib(server.pid) / 1024, "MiB");
}

async function measureRestart(site: Site): Promise<void> {
  const { server } = site;
  const name = `${site.machines} machines`;
  await server.end("SIGKILL");
  const startMs = performance.now();
  await server.start();
  await until(site, HAS_SESSION);
  await until(site, READY);
  report(`${name}: back after SIGKILL`, (performance.now() - startMs) / 1000, "s");
  report(`${name}: copies written again then`, await countCopyWrites(server.state), "");
  report(`${name}: resident server then`, await residentKib(server.pid) / 1024, "MiB");
}

async function measureRest(
  { server: { pid, apiPort }, signal }: Site,
  name: string,
): Promise<void> {
  await systemClock.sleep(SETTLE_MS, signal);
  const beforeMs = await cpuMs(pid);
  await systemClock.sleep(REST_MS, signal);
  signal.throwIfAborted();
  report(`${name}: at rest`, (await cpuMs(pid) - beforeMs) / REST_MS * 100, "% of a core");
  report(`${name}: resident server at rest`, await residentKib(pid) / 1024, "MiB");
  const metrics = await (await fetch(`http://127.0.0.1:${apiPort}/metrics`)).text();
  const counts = [...metrics.matchAll(/^batuta_resources\S* (\d+)$/gm)];
  report(`${name}: resources`, counts.reduce((sum, [, count]) => sum + Number(count), 0), "");
}

async function measureClusters(site: Site, clusters: number): Promise<void> {
  const { state } = site.server;
  const name = `${site.machines} machines in ${clusters} clusters`;
  const ids = (await state.list(Machine)).map(({ metadata }) => metadata.id);
  const startMs = performance.now();
  for (let number = 0; number < clusters; number++) {
    await createCluster(state, `c${number}`, ids.filter((_, at) => at % clusters === number));
  }
  await until(site, IS_MEMBER);
  report(`${name}: ready`, (performance.now() - startMs) / 1000, "s");
  await measureRest(site, name);
}

function parseSize(size: string): { readonly steps: number[]; readonly clusters: number } {
  if (!/^[1-9]\d*(?:(?:\+[1-9]\d*)*|:\d+)$/.test(size)) {
    throw new Error(`"${size}" is no size: write 1000, 1000+4000, or 100:15 for clusters`);
  }
  const [machines = "", clusters = "0"] = size.split(":");
  // Emulated members of a cluster share their etcd in the memory of one process.
  if (clusters !== "0" && Number(machines) > MACHINES_OF_A_PROCESS) {
    throw new Error(`"${size}": clusters are made of at most ${MACHINES_OF_A_PROCESS} machines`);
  }
  return { steps: machines.split("+").map(Number), clusters: Number(clusters) };
}

async function measureEmpty(server: ServerProcess): Promise<void> {
  await using empty = server;
  report("no machines: resident server", await residentKib(empty.pid) / 1024, "MiB");
  await systemClock.sleep(2 * SETTLE_MS);
  report("no machines: resident server at rest", await residentKib(empty.pid) / 1024, "MiB");
  report(
    "no machines: of that not pages of files",
    await residentKib(empty.pid, "RssAnon") / 1024,
    "MiB",
  );
}

async function measure(
  sizes: readonly string[],
  program: string,
  signal: AbortSignal,
): Promise<void> {
  for (const [index, size] of sizes.entries()) {
    const { steps, clusters } = parseSize(size);
    await using server = await startServerProcess({ program });
    const site: Site = { server, labs: [], signal, machines: 0 };
    try {
      for (const [step, added] of steps.entries()) {
        await measureJoin(site, added);
        if (step === Math.max(0, steps.length - 2)) await measureRestart(site);
      }
      if (index === sizes.length - 1) await measureRest(site, `${site.machines} machines`);
      if (clusters > 0) await measureClusters(site, clusters);
    } finally {
      await Promise.all(site.labs.map((lab) => lab.stop("kill")));
    }
  }
}

if (import.meta.main) {
  await using cleanup = new AsyncDisposableStack();
  const program = await Deno.makeTempFile();
  cleanup.defer(() => Deno.remove(program));
  await compile({ main: "main.ts", out: program, way: "pack" });
  const isUsual = Deno.args.length === 0;
  const signal = isUsual ? AbortSignal.timeout(USUAL_MS) : new AbortController().signal;
  // It rests beside the first sizes and takes nothing from them.
  const resting = measureEmpty(await startServerProcess({ program }));
  await measure(isUsual ? SIZES : Deno.args, program, signal).catch((error) => {
    if (!signal.aborted) throw error;
    console.error(`The time is over, name sizes to go on for longer: ${formatError(error)}`);
  }).finally(() => resting);
}
