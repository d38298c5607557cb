// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs simulations from the command line.
 *
 * Usage: `simulate.ts [NAME] [--minutes N] [--runs N] [--seed S] [--steps N]`. A seed replays one
 * run and prints what happened; without one, runs of new seeds follow each other until there are
 * enough, the time is over (one minute by default) or one of them fails. `rollout` simulates a cluster
 * whose configuration changes, `upgrade` one whose Talos does too,
 * `clusters` some that come, scale and go, in place of the engine.
 *
 * @module
 */

import { parseArgs } from "node:util";
import { simulateClusters } from "./clusters/life.ts";
import { simulateKubernetesUpgrade } from "./kubernetes_upgrade.ts";
import { simulateRollout } from "./rollout.ts";
import { simulate, type SimulationResult } from "./simulation.ts";
import { simulateUpgrade } from "./upgrade.ts";
import { simulateRestore } from "./restores/restore.ts";
import { simulateRotation } from "./restores/rotation.ts";

/** Runs one seed; a number of steps says how long it lives. */
export type Simulation = (seed: number, steps?: number) => Promise<SimulationResult>;

/** What can be simulated, by the word that asks for it. */
const SIMULATIONS: ReadonlyMap<string, Simulation> = new Map([
  ["clusters", simulateClusters],
  ["engine", simulate],
  ["kubernetes", simulateKubernetesUpgrade],
  ["rollout", simulateRollout],
  ["restore", simulateRestore],
  ["rotation", simulateRotation],
  ["upgrade", simulateUpgrade],
]);

/** When a series of runs ends. */
export interface SeriesEnd {
  /** On the monotonic clock. */
  readonly deadlineMs: number;
  readonly runs?: number | undefined;
  readonly steps?: number | undefined;
}

/** Runs seeds from `firstSeed` on until the end of the series; the first that fails. */
export async function simulateUntil(
  name: string,
  firstSeed: number,
  { deadlineMs, runs: enough = Number.POSITIVE_INFINITY, steps }: SeriesEnd,
): Promise<{ readonly runs: number; readonly failure: string | undefined }> {
  const run = SIMULATIONS.get(name) ?? simulate;
  let runs = 0;
  for (let seed = firstSeed; runs < enough && performance.now() < deadlineMs; seed++) {
    const { problems } = await run(seed, steps);
    runs += 1;
    if (problems.length > 0) {
      const length = steps === undefined ? "" : ` --steps ${steps}`;
      const replay = `replay: deno task simulate ${name} --seed ${seed}${length}`;
      return {
        runs,
        failure: `Simulation of seed ${seed} failed (${replay}): ${problems.join("; ")}`,
      };
    }
  }
  return { runs, failure: undefined };
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      minutes: { type: "string", default: "1" },
      runs: { type: "string" },
      seed: { type: "string" },
      steps: { type: "string" },
    },
  });
  const [name = "engine"] = positionals;
  const run = SIMULATIONS.get(name);
  if (run === undefined) {
    print(`Cannot simulate "${name}": there are ${[...SIMULATIONS.keys()].join(", ")}`);
    return 1;
  }
  const steps = values.steps === undefined ? undefined : Number(values.steps);
  if (values.seed !== undefined) {
    const { problems, trace } = await run(Number(values.seed), steps);
    for (const line of [...trace, ...problems.map((problem) => `PROBLEM ${problem}`)]) {
      print(line);
    }
    return problems.length === 0 ? 0 : 1;
  }
  const firstSeed = Math.floor(Math.random() * 2 ** 31);
  print(`first seed ${firstSeed}`);
  const deadlineMs = performance.now() + Number(values.minutes) * 60_000;
  const enough = values.runs === undefined ? undefined : Number(values.runs);
  const { runs, failure } = await simulateUntil(name, firstSeed, {
    deadlineMs,
    runs: enough,
    steps,
  });
  print(failure ?? `${runs} runs, all well`);
  return failure === undefined ? 0 : 1;
}

function print(line: string): void {
  Deno.stdout.writeSync(new TextEncoder().encode(`${line}\n`));
}

if (import.meta.main) Deno.exit(await main());
