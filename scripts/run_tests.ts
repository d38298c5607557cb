// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the tests and ends with one plain line: `N passed, N failed`.
 *
 * Usage: `run_tests.ts [OPTIONS] [files, folders and options of deno test]`. Without a file or
 * folder it runs the tier `quick`. Options:
 *
 * - `--tier=NAME,…` runs these tiers;
 * - `--count-skipped` adds `, N skipped` to the last line;
 * - `--slow` lists the slowest tests.
 *
 * @module
 */

import { SERVER_ENVIRONMENT } from "../base/environment.ts";
import { SEED } from "../base/testing_seed.ts";
import { writeGroups } from "./test_groups.ts";
import { beginTestRun } from "./test_leftovers.ts";
import { parseTier, type Tier, tierOf } from "./test_tiers.ts";
import { listFiles, ROOT } from "./tree.ts";

/** Ends a run in which a test hangs; far above what all tests take on two busy cores, in ms. */
const DEADLINE_MS = 1_800_000;

/**
 * Tests start the program hundreds of times. Without this variable each start analyzes the modules of
 * all subcommands, which triples the time of a `ctl` command. Installed packages are tested without.
 */
const LAZY_IMPORTS = { DENO_UNSTABLE_LAZY_DYNAMIC_IMPORTS: "1" };

/**
 * The test process trades memory for CPU time. The servers that it starts get their usual settings
 * from the environment.
 */
const V8_FLAGS = "--v8-flags=--min-semi-space-size=32,--max-semi-space-size=64," +
  "--single-threaded-gc,--initial-old-space-size=256";

/** How many tests `--slow` lists. */
const SLOW_COUNT = 15;

/** One test of a report; steps count as tests. */
export interface TestCase {
  readonly name: string;
  readonly seconds: number;
  readonly outcome: "passed" | "failed" | "skipped";
}

/** Counts of a run. */
export interface Totals {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
}

const ENTITIES: Readonly<Record<string, string>> = {
  "&lt;": "<",
  "&gt;": ">",
  "&quot;": '"',
  "&apos;": "'",
  "&amp;": "&",
};

/** Reads the JUnit report that `deno test` writes. */
export function parseReport(xml: string): TestCase[] {
  const cases: TestCase[] = [];
  for (
    const [, attributes, body] of xml.matchAll(
      /<testcase\b([^>]*?)(?:\/>|>([\s\S]*?)<\/testcase>)/g,
    )
  ) {
    const attribute = (name: string): string =>
      attributes?.match(new RegExp(`\\b${name}="([^"]*)"`))?.[1] ?? "";
    cases.push({
      name: attribute("name").replace(/&\w+;/g, (entity) => ENTITIES[entity] ?? entity),
      seconds: Number(attribute("time")) || 0,
      outcome: /<(?:failure|error)\b/.test(body ?? "")
        ? "failed"
        : /<skipped\b/.test(body ?? "")
        ? "skipped"
        : "passed",
    });
  }
  return cases;
}

/**
 * Counts a run.
 *
 * A run that ends with an error but reports no failed test did not load a module, leaked, or was
 * killed: that counts as one failure. So does a run without any test.
 */
export function countTotals(cases: readonly TestCase[], exitCode: number): Totals {
  const count = (outcome: TestCase["outcome"]): number =>
    cases.filter((test) => test.outcome === outcome).length;
  const failed = count("failed");
  const unreported = failed === 0 && (exitCode !== 0 || cases.length === 0);
  return {
    passed: count("passed"),
    failed: unreported ? 1 : failed,
    skipped: count("skipped"),
  };
}

/** Chooses the test modules of a run. */
function selectTests(files: readonly string[], tiers: readonly Tier[]): string[] {
  return files.filter((file) =>
    file.endsWith("_test.ts") &&
    tiers.includes(tierOf(file, Deno.readTextFileSync(`${ROOT}/${file}`)))
  );
}

/** The test modules of a folder; anything else is what it is. */
export function expandTarget(target: string, files: readonly string[]): readonly string[] {
  const path = target.replace(/^\.\//, "").replace(/\/$/, "");
  const inside = files.filter((file) => file.startsWith(`${path}/`) && file.endsWith("_test.ts"));
  return inside.length > 0 ? inside : [path];
}

/** Splits the arguments into our own and those of `deno test`. */
function parseArguments(args: readonly string[]): {
  readonly tiers: readonly Tier[];
  readonly countSkipped: boolean;
  readonly slow: boolean;
  readonly shuffle: string;
  readonly targets: readonly string[];
  readonly options: readonly string[];
} {
  const own = new Set(["--count-skipped", "--slow"]);
  const rest = args.filter((arg) => !own.has(arg) && !/^--(?:shuffle|tier)=/.test(arg));
  return {
    tiers: (args.find((arg) => arg.startsWith("--tier="))?.slice("--tier=".length) ?? "quick")
      .split(",").map((name) => parseTier(name, "--tier")),
    countSkipped: args.includes("--count-skipped"),
    slow: args.includes("--slow"),
    shuffle: args.find((arg) => arg.startsWith("--shuffle="))?.slice("--shuffle=".length) ??
      String(SEED),
    targets: rest.filter((arg) => !arg.startsWith("-")),
    options: rest.filter((arg) => arg.startsWith("-")),
  };
}

/** Runs `deno test` once. */
async function runOnce(
  targets: readonly string[],
  isGrouped: boolean,
  options: readonly string[],
  stop: AbortSignal,
): Promise<{ readonly cases: readonly TestCase[]; readonly code: number }> {
  await using run = await beginTestRun((line) => console.log(line));
  const report = `${run.env.TMPDIR}/report.xml`;
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: [
      "test",
      "--allow-all",
      "--no-prompt",
      "--no-check", // `deno task ok` checks the types of all modules, once.
      V8_FLAGS,
      `--junit-path=${report}`,
      ...options,
      ...isGrouped ? writeGroups(targets, run.env.TMPDIR) : targets,
    ],
    cwd: ROOT,
    // An update check would reach for the network in the middle of the tests, and a backtrace of
    // the runtime would change the standard error that tests compare.
    env: {
      DENO_NO_UPDATE_CHECK: "1",
      RUST_BACKTRACE: "0",
      BATUTA_SEED: String(SEED),
      ...targets.some((file) => file.startsWith("tests/install/")) ? {} : LAZY_IMPORTS,
      ...SERVER_ENVIRONMENT,
      ...run.env,
    },
    stdin: "null",
    stdout: "inherit",
    stderr: "inherit",
    signal: AbortSignal.any([AbortSignal.timeout(DEADLINE_MS), stop]),
  }).output();
  const cases = parseReport(await Deno.readTextFile(report).catch(() => ""));
  return { cases, code };
}

/** Aborts when this program is asked to end: what it started has to be cleared away first. */
function interrupted(): AbortSignal {
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => stop.abort());
  }
  return stop.signal;
}

async function runTests(args: readonly string[]): Promise<number> {
  const { tiers, countSkipped, slow, shuffle, targets, options } = parseArguments(args);
  const all = listFiles();
  const files = targets.length > 0
    ? targets.flatMap((target) => expandTarget(target, all))
    : selectTests(all, tiers);
  if (files.length === 0) {
    console.log("No test modules were found");
    console.log(`0 passed, 1 failed${countSkipped ? ", 0 skipped" : ""}`);
    return 1;
  }
  const own = ["--parallel", `--shuffle=${shuffle}`];
  const { cases, code } = await runOnce(
    files,
    targets.length === 0,
    [...own, ...options],
    interrupted(),
  );
  const { passed, failed, skipped } = countTotals(cases, code);
  if (slow) {
    for (const test of cases.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOW_COUNT)) {
      console.log(`${test.seconds.toFixed(2).padStart(8)} s  ${test.name}`);
    }
  }
  for (const test of cases) {
    if (test.outcome === "skipped") console.log(`skipped: ${test.name}`);
  }
  console.log(`replay with BATUTA_SEED=${SEED} and --shuffle=${shuffle}`);
  console.log(`${passed} passed, ${failed} failed${countSkipped ? `, ${skipped} skipped` : ""}`);
  return failed > 0 ? code || 1 : code;
}

if (import.meta.main) Deno.exit(await runTests(Deno.args));
