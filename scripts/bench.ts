// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the benchmarks of `tests/bench/` in sequence, stores their figures in
 * `tests/bench/results.json` and regenerates `docs/reference/benchmarks.md`.
 *
 * Usage: `bench.ts [--quick] [--json FILE] [NAME…] [SIZE…]`. A benchmark is a module `NAME_bench.ts`.
 * A NAME without such a module selects every benchmark whose name contains it. Arguments that start
 * with a digit are passed to the benchmarks. `--quick` is a smoke test: it stores nothing.
 *
 * A benchmark prints one JSON figure per line (`report()` in `tests/bench/figures.ts`). If it fails
 * or times out, its previous results are kept.
 *
 * @module
 */

import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { SERVER_ENVIRONMENT } from "../lib/base/environment.ts";
import {
  cellsOf,
  COLUMNS,
  mergeResults,
  parseFigure,
  type PartFigure,
  readResults,
  RESULTS_FILE,
} from "./bench_table.ts";
import { table } from "./docs/markdown.ts";
import { generatePages } from "./generate_docs.ts";
import { beginTestRun } from "./test_leftovers.ts";
import { listFiles, ROOT } from "./tree.ts";

/** The timeout of one benchmark, in ms. */
const PART_MS = 570_000;

/** The timeout of one benchmark when sizes are given on the command line, in ms. */
const SIZED_PART_MS = 7_200_000;

/** No further benchmark starts after this time, in ms. */
const ALL_MS = 1_800_000;

/** Describes the hardware and the runtime, for the results file. */
async function describeMachine(): Promise<string> {
  const text = await Deno.readTextFile("/proc/cpuinfo").catch(() => "");
  const model = /^model name\s*:\s*(.+)$/m.exec(text)?.[1] ?? Deno.build.arch;
  const gib = Math.round(Deno.systemMemoryInfo().total / 2 ** 30);
  const cores = navigator.hardwareConcurrency;
  return `${cores} cores of ${model.trim()} with ${gib} GiB, Deno ${Deno.version.deno}`;
}

/** Runs one benchmark and returns its figures; none if it failed. */
async function runPart(
  part: string,
  isQuick: boolean,
  sizes: readonly string[],
): Promise<PartFigure[]> {
  await using run = await beginTestRun((line) => console.error(line));
  const { success, stdout } = await new Deno.Command(Deno.execPath(), {
    args: [
      "run",
      "--allow-all",
      "--no-check",
      "--no-prompt",
      `tests/bench/${part}_bench.ts`,
      ...sizes,
    ],
    cwd: ROOT,
    env: {
      DENO_NO_UPDATE_CHECK: "1",
      ...SERVER_ENVIRONMENT,
      ...run.env,
      ...isQuick && { BATUTA_BENCH_QUICK: "1" },
    },
    stdin: "null",
    stderr: "inherit",
    signal: AbortSignal.timeout(sizes.length > 0 ? SIZED_PART_MS : PART_MS),
  }).output();
  const figures: PartFigure[] = [];
  for (const line of new TextDecoder().decode(stdout).split("\n")) {
    const figure = parseFigure(line);
    if (figure !== undefined) figures.push({ part, ...figure });
    else if (line !== "") console.error(line);
  }
  return success ? figures : [];
}

async function storeResults(figures: readonly PartFigure[]): Promise<void> {
  const results = mergeResults(readResults(), figures, await describeMachine());
  await Deno.writeTextFile(RESULTS_FILE, `${JSON.stringify(results, undefined, 2)}\n`);
  await generatePages(["benchmarks"], false);
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    args: Deno.args,
    options: { json: { type: "string" }, quick: { type: "boolean", default: false } },
    allowPositionals: true,
  });
  const sizes = positionals.filter((word) => /^\d/.test(word));
  const all = listFiles().flatMap((file) => /^tests\/bench\/(.+)_bench\.ts$/.exec(file)?.[1] ?? []);
  const parts = positionals.length === 0
    ? all
    : all.filter((part) =>
      positionals.some((name) => all.includes(name) ? part === name : part.includes(name))
    );
  if (parts.length === 0) {
    console.error(`No such benchmark: choose from ${all.join(", ")}`);
    return 1;
  }
  const figures: PartFigure[] = [];
  const missing: string[] = [];
  const startMs = performance.now();
  for (const part of parts) {
    const isLate = performance.now() - startMs > ALL_MS;
    console.error(`== ${part}${isLate ? ": skipped, the time limit is reached" : ""}`);
    const result = isLate ? [] : await runPart(part, values.quick, sizes);
    if (result.length === 0) missing.push(part);
    figures.push(...result);
  }
  const json = values.json ?? join(ROOT, "dist/bench.json");
  await Deno.mkdir(dirname(json), { recursive: true });
  const report = { machine: await describeMachine(), time: new Date().toISOString(), figures };
  await Deno.writeTextFile(json, `${JSON.stringify(report, undefined, 2)}\n`);
  console.log(
    table(["Benchmark", ...COLUMNS], figures.map((each) => [each.part, ...cellsOf(each)])),
  );
  if (!values.quick && figures.length > 0) await storeResults(figures);
  for (const part of missing) console.error(`${part} gave no figures`);
  return missing.length > 0 ? 1 : 0;
}

if (import.meta.main) Deno.exit(await main());
