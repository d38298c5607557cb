// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs tests, prints a line for each file or group, and ends with `N passed, N failed`.
 *
 * Usage: `run_tests.ts [OPTIONS] [files, folders and --options=of deno test]`. Without a file or
 * folder it runs the tier `quick`.
 *
 * - `--tier=NAME,…` runs these tiers. With `full`, randomized tests get more cases.
 * - `--shard=NAME` runs one shard of a long run, and stores its report; see `test_shards.ts`.
 * - `--search` runs the randomized tests with a fresh seed. No other run draws one.
 * - `--expected-skips=FILE,…` fails each skipped test that no line of these files names.
 * - `--jobs=N`, or `DENO_JOBS`, limits how many files run at once.
 * - `--verbose` prints the output of passed tests too, as a run of one file does.
 * - `--slow` lists the slowest tests.
 * - `--list` prints the files in place of running them.
 * - `--save-durations` records the CPU times by which later runs start the longest files first.
 *
 * @module
 */

import { randomInt } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { HEAP_FLAGS, SERVER_ENVIRONMENT } from "../lib/base/environment.ts";
import { SEED } from "../lib/base/testing_seed.ts";
import { sampleIdle } from "./test_idle.ts";
import {
  DURATIONS,
  type Job,
  listUnmeasured,
  planJobs,
  readDurations,
  runJobs,
} from "./test_jobs.ts";
import { beginTestRun } from "./test_leftovers.ts";
import {
  countTotals,
  failedCase,
  parseReport,
  type TestCase,
  type Totals,
  withExitCode,
  withExpectedSkips,
} from "./test_report.ts";
import { findShard, readCommit, saveReport, type Shard } from "./test_shards.ts";
import { isInTiers, listTestFiles, parseTier, type TestFile, type Tier } from "./test_tiers.ts";
import { listFiles, ROOT } from "./tree.ts";

/** Ends a job in which a test hangs; far above what any job takes on two busy cores, in ms. */
const DEADLINE_MS = { required: 3_600_000, full: 7_200_000 };

/** Three for each core, because files with servers mostly wait for timers and peers. */
const WORKERS = Math.min(3 * navigator.hardwareConcurrency, 16);

/** Without `--jobs`, this many more files run while the cores are idle. */
const SPARE_WORKERS = 4;

/** A report keeps this many characters from the end of a failed job's output. */
const KEPT_OUTPUT = 200_000;

/** These would make a shard run other tests than its name says. */
const SELECTING_VARIABLES = ["BATUTA_SEED", "BATUTA_SEEDS", "BATUTA_CHANGES", "BATUTA_STEPS"];

/**
 * Tests start the program hundreds of times. Without this variable each start analyzes the modules of
 * all subcommands, which triples the time of a `ctl` command. Installed packages are tested without.
 */
const LAZY_IMPORTS = { DENO_UNSTABLE_LAZY_DYNAMIC_IMPORTS: "1" };

/**
 * The processes of a test end before most of V8's optimizations and collections pay off. These flags
 * save a tenth of their CPU time. Installed packages are tested without.
 */
const SHORT_LIVED = {
  [HEAP_FLAGS[0]]: [
    HEAP_FLAGS[1],
    "--invocation-count-for-maglev=2000",
    "--invocation-count-for-turbofan=30000",
    "--single-threaded-gc",
    "--min-semi-space-size=16",
    "--initial-old-space-size=128",
    "--no-flush-bytecode",
  ].join(),
};

/** The test process itself trades more memory for CPU time. */
const V8_FLAGS = "--v8-flags=--min-semi-space-size=32,--max-semi-space-size=64," +
  "--single-threaded-gc,--initial-old-space-size=256";

/** How many tests `--slow` lists. */
const SLOW_COUNT = 40;

interface Options {
  readonly tiers: readonly Tier[] | undefined;
  /** The limit that the user has set. */
  readonly workers: number | undefined;
  readonly seed: number;
  readonly shard: Shard | undefined;
  readonly expectedSkips: readonly string[] | undefined;
  readonly flags: ReadonlySet<string>;
  readonly targets: readonly string[];
  /** The options of `deno test`. */
  readonly forDeno: readonly string[];
}

interface JobResult extends Totals {
  readonly job: Job;
  readonly cases: readonly TestCase[];
  readonly cpuSeconds: number;
  /** The end of its output, if it has failed. */
  readonly output: string | undefined;
}

function parseArguments(args: readonly string[]): Options {
  const value = (name: string): string | undefined =>
    args.findLast((arg) => arg.startsWith(`--${name}=`))?.slice(name.length + 3);
  const own =
    /^--(?:(?:tier|jobs|shard|expected-skips)=.*|search|verbose|slow|list|save-durations)$/;
  const targets = args.filter((arg) => !arg.startsWith("-"));
  const isSearch = args.includes("--search");
  const shardName = value("shard");
  const shard = shardName === undefined ? undefined : findShard(shardName);
  const selecting = [
    ...args.filter((arg) => !own.test(arg) || /^--(?:tier=|search)/.test(arg)),
    ...SELECTING_VARIABLES.filter((name) => Deno.env.has(name)),
  ];
  if (shard !== undefined && selecting.length > 0) {
    throw new Error(`A shard selects its own tests: leave out ${selecting.join(" ")}`);
  }
  // Otherwise a shard would be green although a missing tool had skipped its tests.
  if (shard !== undefined && value("expected-skips") === undefined) {
    throw new Error(`A shard must judge its skipped tests: run ".ci/run --shard=${shard.name}"`);
  }
  if (isSearch && Deno.env.has("BATUTA_SEED")) {
    throw new Error("--search draws its own seed: leave it out to replay BATUTA_SEED");
  }
  const usualTiers = isSearch ? "quick,ci,full" : targets.length === 0 ? "quick" : undefined;
  const tiers = shard?.tiers ?? (value("tier") ?? usualTiers)
    ?.split(",").map((name) => parseTier(name.trim(), "--tier"));
  const workers = value("jobs") ?? Deno.env.get("DENO_JOBS");
  if (workers !== undefined && !/^[1-9]\d*$/.test(workers)) {
    throw new Error(`--jobs and DENO_JOBS must be a number from 1, got "${workers}"`);
  }
  return {
    tiers,
    workers: workers === undefined ? undefined : Number(workers),
    seed: isSearch ? randomInt(2 ** 30) : SEED,
    shard,
    expectedSkips: value("expected-skips")?.split(",")
      .flatMap((file) => Deno.readTextFileSync(file).match(/^[^#\r\n].*/gm) ?? []),
    flags: new Set(args.filter((arg) => own.test(arg))),
    targets,
    forDeno: args.filter((arg) => arg.startsWith("-") && !own.test(arg)),
  };
}

/** The test modules of a folder; anything else is what it is. */
export function expandTarget(target: string, files: readonly string[]): readonly string[] {
  const path = target.replace(/^\.\//, "").replace(/\/$/, "");
  const inside = files.filter((file) => file.startsWith(`${path}/`) && file.endsWith("_test.ts"));
  return inside.length > 0 ? inside : [path];
}

function selectFiles({ targets, tiers, flags }: Options): TestFile[] {
  const all = listFiles().filter((file) => file.endsWith("_test.ts"));
  const paths = targets.length === 0 ? all : targets.flatMap((it) => expandTarget(it, all));
  for (const path of paths) {
    if (!statSync(resolve(ROOT, path), { throwIfNoEntry: false })?.isFile()) {
      throw new Error(`There is no test in "${path}"`);
    }
  }
  return listTestFiles([...new Set(paths)])
    .filter((file) => tiers === undefined || isInTiers(file, tiers))
    .filter((file) => file.isRandomized || !flags.has("--search"));
}

/** The module that `deno test` runs for a job. For a group, it writes one that imports all files. */
function moduleOf({ files }: Job, directory: string): string {
  if (files.length === 1) return files.join();
  const urls = files.map((file) => pathToFileURL(join(ROOT, file)).href);
  const path = join(directory, "group_test.ts");
  Deno.writeTextFileSync(path, urls.map((url) => `import ${JSON.stringify(url)};\n`).join(""));
  return path;
}

function environmentOf(
  { files, part = "1/1" }: Job,
  { seed, tiers }: Options,
): Record<string, string> {
  return {
    // An update check would reach for the network in the middle of the tests, and a backtrace of
    // the runtime would change the standard error that tests compare.
    DENO_NO_UPDATE_CHECK: "1",
    RUST_BACKTRACE: "0",
    // Commands under test must not ask on the terminal of whoever runs the tests.
    BATUTA_TERMINAL_PROMPT: "0",
    BATUTA_SEED: String(seed),
    BATUTA_PART: part,
    ...tiers?.includes("full") ? { BATUTA_FULL: "1" } : {},
    BATUTA_WITHOUT_FULL_TIER: tiers === undefined || tiers.includes("full") ? "0" : "1",
    BATUTA_WITHOUT_RELEASE_TIER: tiers === undefined || tiers.includes("release") ? "0" : "1",
    ...SERVER_ENVIRONMENT,
    ...files.some((file) => file.startsWith("tests/install/"))
      ? {}
      : { ...LAZY_IMPORTS, ...SHORT_LIVED },
  };
}

/** The CPU time of all child processes that have ended, in seconds; 0 without `/proc`. */
function childrenCpuSeconds(): number {
  if (!existsSync("/proc/self/stat")) return 0;
  const fields = Deno.readTextFileSync("/proc/self/stat").replace(/.*\) /s, "").split(" ");
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

/** The CPU time that has been attributed to jobs. */
let cpuCounted = 0;

async function runJob(
  job: Job,
  options: Options,
  isLive: boolean,
  stop: AbortSignal,
): Promise<JobResult> {
  const start = performance.now();
  await using run = await beginTestRun((line) => console.log(`${job.name}: ${line}`));
  const [report, log] = [join(run.env.TMPDIR, "report.xml"), join(run.env.TMPDIR, "output.log")];
  const command = [
    ...[Deno.execPath(), "test", "--allow-all", "--no-prompt", V8_FLAGS, `--junit-path=${report}`],
    "--no-check", // `deno task ok` checks the types of all modules, once.
    `--shuffle=${options.seed}`,
    ...options.forDeno,
    moduleOf(job, run.env.TMPDIR),
  ];
  const isRequired = options.tiers?.every((tier) => tier === "quick" || tier === "ci");
  const deadlineMs = DEADLINE_MS[isRequired ? "required" : "full"];
  const deadline = AbortSignal.timeout(deadlineMs);
  // The output goes to a file, because a leftover process would keep a pipe open.
  const { code, signal } = await new Deno.Command("sh", {
    args: ["-c", isLive ? 'exec "$@"' : 'exec "$@" >"$0" 2>&1', log, ...command],
    cwd: ROOT,
    env: { ...environmentOf(job, options), ...run.env },
    stdin: "null",
    signal: AbortSignal.any([deadline, stop]),
  }).spawn().status;
  const cpu = childrenCpuSeconds() - cpuCounted;
  cpuCounted += cpu;
  const read = (path: string): Promise<string> => Deno.readTextFile(path).catch(() => "");
  const output = await read(log);
  // A signal may have ended Deno in the middle of its report.
  const xml = signal === null ? await read(report) : "";
  const reported = parseReport(xml).suites.flatMap(({ cases }) => cases);
  const { expectedSkips } = options;
  const judged = expectedSkips ? withExpectedSkips(reported, expectedSkips) : reported;
  const cases = withExitCode(judged, code);
  const totals = countTotals(cases);
  const seconds = (performance.now() - start) / 1000;
  if (options.flags.has("--verbose")) console.log(output);
  else if (totals.failed > 0) console.log(output.replace(/^.* \.\.\. \S*ok\S* \S+\n/gm, ""));
  console.log(
    `${totals.failed > 0 ? "FAIL" : "ok  "} ${seconds.toFixed(1).padStart(6)} s ` +
      `${cpu.toFixed(1).padStart(6)} s CPU ${String(cases.length).padStart(4)} tests  ${job.name}` +
      (deadline.aborted ? ` (stopped after ${deadlineMs / 1000} s)` : ""),
  );
  const kept = totals.failed > 0 ? output.slice(-KEPT_OUTPUT) : undefined;
  return { job, cases, cpuSeconds: cpu, output: kept, ...totals };
}

/** Aborts when this program is asked to end: what it started has to be cleared away first. */
function interrupted(): AbortSignal {
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    Deno.addSignalListener(signal, () => stop.abort());
  }
  return stop.signal;
}

/**
 * Keeps the durations of the files that still exist, and adds those that have passed. They are CPU
 * times, because the elapsed time mostly shows what else was running.
 */
function saveDurations(known: Record<string, number>, results: readonly JobResult[]): void {
  const passed = results.filter(({ failed }) => failed === 0);
  const measured = [...Map.groupBy(passed, ({ job }) => job.key)].map(([key, jobs]) => {
    const longest = Math.max(...jobs.map(({ job, cpuSeconds }) => cpuSeconds / job.files.length));
    return [key, Math.ceil(10 * longest) / 10] as const;
  });
  const entries = [...Object.entries(known), ...measured]
    .filter(([name]) => existsSync(resolve(ROOT, name)))
    .sort(([a], [b]) => a.localeCompare(b, "en"));
  Deno.writeTextFileSync(DURATIONS, `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`);
}

function reportUnmeasured(paths: readonly string[]): void {
  if (paths.length === 0) return;
  console.log(
    `warning: tests/durations.json lacks these files; run them with --save-durations: ${
      paths.join(" ")
    }`,
  );
}

/** Prints the end of the output, and returns the number of failures. */
function summarize(results: readonly JobResult[], isWhole: boolean, options: Options): number {
  const { flags, seed, tiers } = options;
  const cases = results.flatMap(({ cases }) => cases);
  if (flags.has("--slow")) {
    for (const test of cases.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOW_COUNT)) {
      console.log(`${test.seconds.toFixed(2).padStart(8)} s  ${test.name}`);
    }
  }
  for (const test of cases) if (test.outcome === "skipped") console.log(`skipped: ${test.name}`);
  for (const { job, cases } of results.filter(({ failed }) => failed > 0)) {
    const names = cases.filter(({ outcome }) => outcome === "failed").map(({ name }) => name);
    console.log(`failed: ${job.name}: ${names.join("; ")}`);
  }
  const sum = (key: keyof Totals): number => results.reduce((sum, it) => sum + it[key], 0);
  if (cases.length === 0) console.log("No test has run");
  const failed = sum("failed") || Number(cases.length === 0 || !isWhole);
  console.log(
    `${(performance.now() / 1000).toFixed(0)} s, ${cpuCounted.toFixed(0)} s CPU; ` +
      `replay with BATUTA_SEED=${seed}${tiers?.includes("full") ? " BATUTA_FULL=1" : ""}`,
  );
  console.log(`${sum("passed")} passed, ${failed} failed`);
  return failed;
}

function saveShard(
  name: string,
  commit: string,
  results: readonly JobResult[],
  isWhole: boolean,
): void {
  const suites = results.map(({ job, cases, output }) => ({
    name: job.name,
    cases,
    ...output !== undefined && { output },
  }));
  const interruption = { name, cases: [failedCase("it was interrupted", "Run it again")] };
  saveReport(name, { commit, suites: isWhole ? suites : [...suites, interruption] });
}

async function runTests(args: readonly string[]): Promise<number> {
  const options = parseArguments(args);
  const { shard } = options;
  const files = selectFiles(options);
  const durations = readDurations();
  const jobs = shard?.jobs ?? planJobs(files, durations);
  if (options.flags.has("--list")) {
    for (const path of new Set(jobs.flatMap(({ files }) => files).sort())) console.log(path);
    return 0;
  }
  const commit = shard === undefined ? "" : await readCommit();
  const stop = interrupted();
  const results = (await runJobs(
    jobs,
    options.workers ?? WORKERS,
    async (job) =>
      stop.aborted ? [] : [await runJob(job, options, jobs.length === 1 && !shard, stop)],
    options.workers === undefined ? { count: SPARE_WORKERS, sampleIdle } : undefined,
  )).flat();
  if (shard !== undefined) saveShard(shard.name, commit, results, !stop.aborted);
  if (options.flags.has("--save-durations")) saveDurations(durations, results);
  else if (jobs.length > 1) reportUnmeasured(listUnmeasured(files, durations));
  return summarize(results, !stop.aborted, options) > 0 ? 1 : 0;
}

if (import.meta.main) Deno.exit(await runTests(Deno.args));
