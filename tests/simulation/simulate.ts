// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs simulations from the command line.
 *
 * Usage: `simulate.ts [NAME] [--runs N] [--minutes N] [--seed S] [--steps N]`. `--seed` or
 * `BATUTA_SEED` alone replays one run and prints its trace. Otherwise consecutive seeds run, from
 * `--seed` on, until one fails or `--runs` (100) or `--minutes` is reached. With `--keep-going`, a
 * failure does not end the series. `--seed random` starts at a fresh seed, and `--list` prints the
 * names of the simulations. A long series also fails if it never draws a required event.
 *
 * @module
 */

import { randomInt } from "node:crypto";
import { cpuUsage } from "node:process";
import { parseArgs } from "node:util";
import { SEED, seeds } from "../../lib/base/testing_seed.ts";
import { simulateApplyKills } from "./apply/kills.ts";
import { simulateAdoption } from "./clusters/adoption.ts";
import { simulateDepartures } from "./clusters/departures.ts";
import { simulateStatuses } from "./clusters/statuses.ts";
import { simulateClusters } from "./clusters/life.ts";
import { simulateKubernetesUpgrade } from "./rollouts/kubernetes_seeds.ts";
import { simulatePowerCycle } from "./rollouts/power_cycle.ts";
import { simulateSafety } from "./safety/safety.ts";
import { simulateBadChange, simulateRollout } from "./rollouts/patch_seeds.ts";
import { simulateServices } from "./services/history.ts";
import { simulate, type SimulationResult } from "./simulation.ts";
import { simulateStagedUpgrade } from "./staged_upgrades/staged_upgrade.ts";
import { simulateUpgrade } from "./rollouts/talos_seeds.ts";
import { simulateRestore } from "./restores/restore.ts";
import { simulateRotation } from "./restores/rotation.ts";
import { Sweep } from "./sweep.ts";

/** Runs one seed for the given number of steps. */
export type Simulation = (seed: number, steps?: number) => Promise<SimulationResult>;

/** The simulations, by command-line name. */
const SIMULATIONS: ReadonlyMap<string, Simulation> = new Map([
  ["adoption", simulateAdoption],
  ["apply", simulateApplyKills],
  ["bad-change", simulateBadChange],
  ["clusters", simulateClusters],
  ["departures", simulateDepartures],
  ["engine", simulate],
  ["kubernetes", simulateKubernetesUpgrade],
  ["power-cycle", simulatePowerCycle],
  ["rollout", simulateRollout],
  ["restore", simulateRestore],
  ["rotation", simulateRotation],
  ["safety", simulateSafety],
  ["services", simulateServices],
  ["staged-upgrade", simulateStagedUpgrade],
  ["statuses", simulateStatuses],
  ["upgrade", simulateUpgrade],
]);

/** Runs `count` consecutive seeds, or `fullCount` in the tier `full`. Throws at the first failure. */
export async function simulateSeeds(
  name: string,
  count: number,
  fullCount: number = count,
): Promise<void> {
  const run = SIMULATIONS.get(name);
  if (run === undefined) throw new TypeError(`There is no simulation "${name}"`);
  for (const seed of seeds(count, fullCount)) {
    const { problems } = await run(seed);
    if (problems.length > 0) throw new Error(describeFailure(name, seed, problems));
  }
}

function describeFailure(name: string, seed: number, problems: readonly string[]): string {
  return `The simulation failed: ${problems.join("; ")}. ` +
    `Replay it with: BATUTA_SEED=${seed} deno task simulate ${name}`;
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      "keep-going": { type: "boolean" },
      list: { type: "boolean" },
      minutes: { type: "string" },
      runs: { type: "string" },
      seed: { type: "string" },
      steps: { type: "string" },
    },
  });
  if (values.list) {
    for (const name of SIMULATIONS.keys()) print(name);
    return 0;
  }
  const [name = "engine"] = positionals;
  const run = SIMULATIONS.get(name);
  if (run === undefined) {
    print(`Cannot simulate "${name}": there are ${[...SIMULATIONS.keys()].join(", ")}`);
    return 1;
  }
  const steps = values.steps === undefined ? undefined : Number(values.steps);
  const first = values.seed === "random" ? randomInt(2 ** 30) : Number(values.seed ?? SEED);
  if (!Number.isSafeInteger(first)) {
    print(`--seed must be a whole number or "random", got "${values.seed}"`);
    return 1;
  }
  const isSeries = values.runs !== undefined || values.minutes !== undefined;
  if (!isSeries && (values.seed !== undefined || Deno.env.has("BATUTA_SEED"))) {
    const { problems, trace } = await run(first, steps);
    for (const line of [...trace, ...problems.map((problem) => `PROBLEM ${problem}`)]) print(line);
    return problems.length === 0 ? 0 : 1;
  }
  print(`first seed ${first}`);
  const deadlineMs = performance.now() + Number(values.minutes ?? Infinity) * 60_000;
  const count = Number(values.runs ?? (isSeries ? Infinity : 100));
  const sweep = new Sweep();
  let [runs, failures] = [0, 0];
  for (; runs < count && performance.now() < deadlineMs; runs++) {
    // A run that throws has a seed to report, too.
    const { problems, ...events } = await run(first + runs, steps).catch(
      (error): SimulationResult => ({ seed: first + runs, problems: [String(error)], trace: [] }),
    );
    sweep.add(events);
    if (problems.length === 0) continue;
    const length = steps === undefined ? "" : ` --steps ${steps}`;
    print(describeFailure(name + length, first + runs, problems));
    if (!values["keep-going"]) return 1;
    failures++;
  }
  const { totals, missing } = sweep;
  for (const event of [...totals.keys()].sort()) print(`${totals.get(event)}\t${event}`);
  const { user, system } = cpuUsage();
  const cost = `${((user + system) / 1e6).toFixed(0)} s of CPU`;
  print(`${runs - failures} runs passed, ${failures} failed, in ${cost}`);
  for (const event of missing) print(`The sweep failed: no run has drawn "${event}"`);
  return failures + missing.length === 0 ? 0 : 1;
}

function print(line: string): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));
}

if (import.meta.main) Deno.exit(await main());
