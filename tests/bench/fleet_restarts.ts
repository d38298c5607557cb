// SPDX-License-Identifier: AGPL-3.0-or-later

/** Measures a fleet of cluster members: its creation, restarts of the server, and its idle cost. @module */

import { dirname, join } from "node:path";
import { cpuMs, median, residentKib, sized } from "./figures.ts";
import { findDown, logUnexpectedExit, untilNamed } from "./fleet_client.ts";
import { BASELINE, type Launcher, type Release } from "./fleet_launcher.ts";
import { type Clusters, createMembers, step, untilTrue } from "./fleet_members.ts";
import { countPostponedJoins, throttle } from "./fleet_overload.ts";
import {
  askLabs,
  cpuOf,
  HAS_IDLE_PHASES,
  type Idle,
  measureIdle,
  ROUNDS,
  secondsSince,
  settle,
  show,
  showIdle,
  type Site,
  untilQuiet,
} from "./fleet_site.ts";
import { measureSampling } from "./fleet_usage.ts";

/** The machines of smaller fleets are sampled too rarely to measure the cost of a sample. */
const SAMPLED_MACHINES = sized(1_000, 0);

/** A baseline is restarted at most this often. Further rounds look for rare faults. */
const BASELINE_ROUNDS = 3;

const FIGURES = [
  ["apiSeconds", "API ready after SIGKILL", "s"],
  ["trueSeconds", "true statuses after SIGKILL", "s"],
  ["trueMs", "CPU per member until statuses are true", "ms"],
  ["quietMs", "CPU per member until the server is quiet", "ms"],
  ["labMs", "CPU per emulated machine until statuses are true", "ms"],
  ["peakMib", "peak RSS after SIGKILL", "MiB"],
  ["down", "healthy machines reported as down, worst restart", ""],
] as const;

type Restart = Readonly<Record<typeof FIGURES[number][0], number>>;

/**
 * Kills and starts the server. Statuses are stored, so only changes made meanwhile prove that they
 * are current: one worker of each cluster loses its kubelet, and every 50th machine is renamed.
 *
 * @param hinder Runs once the API is ready. The time until the statuses are true then counts from its end.
 */
export async function restart(
  site: Site,
  clusters: Clusters,
  hinder?: () => Promise<void>,
): Promise<Restart> {
  const { server, labs, machines } = site;
  await server.end("SIGKILL");
  const crash = [...clusters.values()].flatMap((ids) => ids.slice(3).slice(-1));
  const rename = `renamed-${Date.now()}`;
  const renamed = (await askLabs(site, { rename })).flat() as string[];
  await askLabs(site, { crash });
  const [labBeforeMs, startMs] = [await cpuOf(labs), performance.now()];
  await server.start();
  logUnexpectedExit(server);
  const apiSeconds = secondsSince(startMs);
  using cleanup = new DisposableStack();
  const stop = cleanup.adopt(new AbortController(), (controller) => controller.abort());
  const reported = findDown(server.state, "start", stop.signal);
  reported.catch(() => {});
  await hinder?.();
  const freeMs = hinder === undefined ? startMs : performance.now();
  await untilTrue(site, clusters, new Set(crash));
  await step(site, "host names", (signal) => untilNamed(server.state, renamed, rename, signal));
  const figures = {
    apiSeconds,
    trueSeconds: secondsSince(freeMs),
    trueMs: await cpuMs(server.pid) / machines,
    labMs: (await cpuOf(labs) - labBeforeMs) / machines,
    quietMs: await untilQuiet(site) / machines,
    peakMib: await residentKib(server.pid, "VmHWM") / 1024,
  };
  stop.abort();
  const seen = await reported;
  if (!crash.every((id) => seen.has(id))) throw new Error("The watch missed a crashed kubelet");
  for (const [id, reason] of seen) {
    if (!crash.includes(id)) console.error(`  ${id} was reported as down: ${reason}`);
  }
  const result = { ...figures, down: seen.size - crash.length };
  console.error(`  ${FIGURES.map(([key]) => `${key} ${result[key].toFixed(1)}`).join(", ")}`);
  await askLabs(site, { reboot: crash });
  await untilTrue(site, clusters, new Set());
  return result;
}

async function restartRounds(site: Site, clusters: Clusters, count = ROUNDS): Promise<Restart[]> {
  const rounds = [];
  while (rounds.length < count) rounds.push(await restart(site, clusters));
  return rounds;
}

function showRestarts(name: string, own: readonly Restart[], baseline?: readonly Restart[]): void {
  for (const [key, what, unit] of FIGURES) {
    const of = (rounds: readonly Restart[]): number => {
      const values = rounds.map((round) => round[key]);
      return key === "down" ? Math.max(...values) : median(values);
    };
    show(
      `${name}: ${what}`,
      of(own),
      unit,
      baseline && { peer: "baseline", peerValue: of(baseline) },
    );
  }
}

/** The size of an SQLite database with its write-ahead log, in MiB. */
async function sizeOnDisk({ server }: Site, file: string): Promise<number> {
  const directory = dirname(server.configPath);
  let bytes = 0;
  for await (const { name } of Deno.readDir(directory)) {
    if (name.startsWith(file)) bytes += (await Deno.stat(join(directory, name))).size;
  }
  return bytes / 2 ** 20;
}

function nameOf({ machines }: Site, clusters: Clusters): string {
  return `${machines} members of ${clusters.size} clusters`;
}

async function measureCreation(site: Site, create: () => Promise<Clusters>): Promise<Clusters> {
  const { server: { pid }, labs, machines: before } = site;
  const [serverMs, labMs, startMs] = [await cpuMs(pid), await cpuOf(labs), performance.now()];
  const clusters = await create();
  const [name, added] = [nameOf(site, clusters), site.machines - before];
  const who = before === 0 ? "" : `the last ${added} `;
  show(`${name}: ${who}joined and ready`, secondsSince(startMs), "s");
  show(`${name}: CPU of that per member`, (await cpuMs(pid) - serverMs) / added, "ms", {
    peer: "emulated machine",
    peerValue: (await cpuOf(labs) - labMs) / added,
  });
  show(`${name}: peak RSS`, await residentKib(pid, "VmHWM") / 1024, "MiB");
  show(`${name}: state on disk`, await sizeOnDisk(site, "state.sqlite"), "MiB");
  show(`${name}: logs and events on disk`, await sizeOnDisk(site, "machines.sqlite"), "MiB");
  return clusters;
}

/** Reports how the server treats its members while more of them join, also if the joins fail. */
async function watchGrowth(
  site: Site,
  launcher: Launcher,
  existing: Clusters,
  grow: () => Promise<Clusters>,
): Promise<Clusters> {
  const stop = new AbortController();
  const reported = findDown(site.server.state, "now", stop.signal);
  reported.catch(() => {});
  try {
    return await grow();
  } finally {
    stop.abort();
    const name = `growth to ${site.machines} members`;
    show(`${name}: longest pause of garbage collection`, await launcher.takeLongestGcMs(), "ms");
    show(`${name}: join requests postponed`, await countPostponedJoins(site), "");
    const down = new Set([...existing.values()].flat()).intersection(await reported);
    show(`${name}: earlier members reported as down`, down.size, "");
  }
}

async function measureOverload(
  site: Site,
  clusters: Clusters,
  plain: readonly Restart[],
): Promise<void> {
  const name = `${nameOf(site, clusters)}, on a tenth of a core`;
  const { down, trueSeconds } = await restart(site, clusters, async () => {
    const { sessions, endedSessions, slowestApiSeconds } = await throttle(site);
    show(`${name}: sessions at the end`, sessions, "");
    show(`${name}: sessions that ended`, endedSessions, "");
    show(`${name}: slowest answer of /readyz`, slowestApiSeconds, "s");
  });
  show(`${name}: healthy machines reported as down`, down, "");
  show(`${name}: true statuses afterwards`, trueSeconds, "s", {
    peer: "plain restart",
    peerValue: median(plain.map((round) => round.trueSeconds)),
  });
}

/**
 * Measures the baseline's fleet, upgrades the server, and measures the same fleet again. Returns the
 * restarts of the current release.
 */
async function compareReleases(
  site: Site,
  launcher: Launcher,
  clusters: Clusters,
): Promise<Restart[]> {
  const measure = async (release: Release): Promise<[Restart[], Idle | undefined]> => {
    console.error(`Restarts of the ${release} release:`);
    const count = release === "baseline" ? Math.min(ROUNDS, BASELINE_ROUNDS) : ROUNDS;
    const restarts = await restartRounds(site, clusters, count);
    if (!HAS_IDLE_PHASES) return [restarts, undefined];
    await settle(site);
    return [restarts, await measureIdle(site, release)];
  };
  const [baselineRestarts, baselineIdle] = await measure("baseline");
  await launcher.select("current");
  console.error("The upgrade, which is not counted:");
  await restart(site, clusters);
  const [restarts, idle] = await measure("current");
  showRestarts(nameOf(site, clusters), restarts, baselineRestarts);
  if (idle !== undefined) showIdle(nameOf(site, clusters), idle, baselineIdle);
  return restarts;
}

/**
 * Grows a fleet in steps, and restarts the server after each. A baseline creates the first step and
 * is then upgraded, because a release need not open a later one's state. Returns the idle
 * measurement, which does not depend on timing.
 */
export async function measureMembers(
  site: Site,
  launcher: Launcher,
  { steps, clusters: count, only }: {
    readonly steps: readonly number[];
    readonly clusters: number;
    readonly only?: string | undefined;
  },
): Promise<() => Promise<void>> {
  const total = steps.reduce((sum, added) => sum + added);
  let clusters: Clusters = new Map();
  for (const added of steps) {
    const create = () =>
      createMembers(site, added, Math.max(1, Math.round(count * added / total)), clusters);
    if (BASELINE !== undefined && clusters.size === 0) {
      clusters = await create();
      const restarts = await compareReleases(site, launcher, clusters);
      if (only === "overload") await measureOverload(site, clusters, restarts);
      continue;
    }
    clusters = await watchGrowth(site, launcher, clusters, () => measureCreation(site, create));
    if (ROUNDS === 0) continue;
    console.error("Restarts:");
    const restarts = await restartRounds(site, clusters);
    showRestarts(nameOf(site, clusters), restarts);
    if (only === "overload") await measureOverload(site, clusters, restarts);
  }
  return async () => {
    if (BASELINE !== undefined && steps.length === 1) return;
    await settle(site);
    const name = nameOf(site, clusters);
    const idle = async (): Promise<number> => {
      const figures = await measureIdle(site);
      showIdle(name, figures);
      return figures.percent;
    };
    if (site.machines < SAMPLED_MACHINES) await idle();
    else await measureSampling(site, name, [...clusters.keys()], idle);
  };
}
