// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the static checks of the whole repository, then the default test suite. The other test suites
 * have tasks of their own; only `.ci/run` runs them all.
 *
 * Usage: `ok.ts [--no-test] [--verbose] [--report]`. `--report` stores a JUnit report for
 * `test_shards.ts`. The static checks run in parallel, one per core. The output
 * of a step is shown only when it fails. The last line is `N passed, N failed`, counted in steps.
 *
 * @module
 */

import { join } from "node:path";
import type { TestCase } from "./test_report.ts";
import { readCommit, saveReport, STATIC_CHECKS } from "./test_shards.ts";
import { ROOT } from "./tree.ts";

/** One check: the arguments of a `deno` command. */
export interface Step {
  readonly name: string;
  readonly args: readonly string[];
  /** How to fix a failure, if the output does not make that obvious. */
  readonly hint?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Of Deno's cache, the step uses only the downloaded packages. */
  readonly hasEmptyCache?: boolean;
  /** After this time in ms, the step is killed and fails. */
  readonly timeoutMs?: number;
}

/** The result of a step. */
export interface StepResult {
  readonly step: Step;
  readonly code: number;
  readonly output: string;
  readonly seconds: number;
}

/** The slowest check takes three minutes of CPU, and shares the cores with other work. */
const CHECK_TIMEOUT_MS = 1_800_000;

const CHECKS: readonly Step[] = [
  // After a large change, TypeScript's incremental check takes over an hour.
  { name: "check", args: ["check", "--quiet", "."], hasEmptyCache: true },
  { name: "generate", args: script("generate.ts", "--check") },
  // The linter can crash in a background thread of V8, and is about as fast without those threads.
  { name: "lint", args: ["lint", "--quiet"], env: { DENO_V8_FLAGS: "--single-threaded" } },
  { name: "fmt", args: ["fmt", "--check", "--quiet"], hint: "deno task fmt" },
  { name: "imports", args: script("check_imports.ts") },
  { name: "catalogue", args: script("check_catalogue.ts") },
  { name: "released", args: script("check_released.ts") },
  {
    name: "reference",
    args: script("generate_docs.ts", "--check"),
    hint: "deno task generate:docs",
  },
  {
    name: "modules",
    args: script("module_docs.ts", "--check"),
    hint: "deno task generate:module-docs",
  },
  {
    name: "keeper",
    args: script("keeper_docs.ts", "--check"),
    hint: "deno task generate:keeper-docs",
  },
  { name: "budgets", args: script("check_ui_budgets.ts") },
  { name: "tidy", args: script("tidy.ts") },
].map((step) => ({ ...step, timeoutMs: CHECK_TIMEOUT_MS }));

const TEST: Step = { name: "test", args: script("run_tests.ts") };

/** The `deno` arguments that run a file of `scripts/`. */
export function script(name: string, ...args: readonly string[]): string[] {
  return ["run", "--allow-all", "--no-prompt", `scripts/${name}`, ...args];
}

/** Runs a step's command, and combines its stderr and stdout. Returns nothing after its timeout. */
async function runCommand(
  { args, env, timeoutMs }: Step,
  cwd: string,
): Promise<Pick<StepResult, "code" | "output"> | undefined> {
  const child = new Deno.Command(Deno.execPath(), {
    args: [...args],
    cwd,
    env: { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1", RUST_BACKTRACE: "0", ...env },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const timeout = Promise.withResolvers<undefined>();
  const timer = timeoutMs === undefined
    ? undefined
    : setTimeout(() => timeout.resolve(undefined), timeoutMs);
  // A process that the command has started can keep the pipes open, so the timeout ends the wait.
  const ended = await Promise.race([child.output(), timeout.promise]);
  clearTimeout(timer);
  if (ended === undefined) {
    child.kill("SIGKILL");
    await child.status;
    return undefined;
  }
  const parts = [ended.stderr, ended.stdout].map((part) => new TextDecoder().decode(part).trim());
  return { code: ended.code, output: parts.filter(Boolean).join("\n") };
}

/** Creates a temporary `DENO_DIR` that shares only the npm packages with the usual one. */
async function createEmptyCache(cleanup: AsyncDisposableStack): Promise<string> {
  const { stdout } = await new Deno.Command(Deno.execPath(), { args: ["info", "--json"] }).output();
  const { npmCache } = JSON.parse(new TextDecoder().decode(stdout)) as { npmCache: string };
  const directory = await Deno.makeTempDir({ prefix: "batuta-cache-" });
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  await Deno.mkdir(npmCache, { recursive: true });
  await Deno.symlink(npmCache, join(directory, "npm"));
  return directory;
}

/** Runs one step to completion. */
export async function runStep(step: Step, cwd: string = ROOT): Promise<StepResult> {
  const start = performance.now();
  await using cleanup = new AsyncDisposableStack();
  const cache = step.hasEmptyCache && { DENO_DIR: await createEmptyCache(cleanup) };
  const result = await runCommand({ ...step, env: { ...step.env, ...cache } }, cwd) ??
    { code: 124, output: `The step did not end within ${step.timeoutMs} ms` };
  return { step, ...result, seconds: (performance.now() - start) / 1000 };
}

/**
 * Runs steps in parallel and reports each one when it finishes.
 *
 * @param width How many run at once.
 */
export async function runSteps(
  steps: readonly Step[],
  width: number,
  report: (result: StepResult) => void,
  cwd?: string,
): Promise<StepResult[]> {
  const waiting = [...steps];
  const results: StepResult[] = [];
  const work = async (): Promise<void> => {
    for (let step = waiting.shift(); step !== undefined; step = waiting.shift()) {
      const result = await runStep(step, cwd);
      report(result);
      results.push(result);
    }
  };
  await Promise.all(Array.from({ length: width }, work));
  return results;
}

/** Formats the result of a step: one line if it passed, its full output if it failed. */
export function renderResult(
  { step, code, output, seconds }: StepResult,
  verbose: boolean,
): string {
  const time = `${seconds.toFixed(1)} s`.padStart(7);
  if (code === 0) return `ok   ${step.name.padEnd(10)}${time}${verbose ? `\n${output}` : ""}`;
  const command = `deno ${step.args.slice(0, 8).join(" ")}${step.args.length > 8 ? " …" : ""}`;
  // Omit passed tests, so that failed tests are easy to find.
  const shown = output.replace(/^.* \.\.\. ok \(\S+\)\n/gm, "");
  return [
    `FAIL ${step.name.padEnd(10)}${time}  (exit code ${code}: ${command})`,
    shown.replace(/^/gm, "     "),
    ...(step.hint === undefined ? [] : [`     To fix it: ${step.hint}`]),
  ].join("\n");
}

function asTestCase({ step: { name }, code, output, seconds }: StepResult): TestCase {
  return { name, seconds, outcome: code === 0 ? "passed" : "failed", message: output };
}

if (import.meta.main) {
  const commit = Deno.args.includes("--report") ? await readCommit() : undefined;
  const verbose = Deno.args.includes("--verbose");
  const report = (result: StepResult): void => console.log(renderResult(result, verbose));
  const start = performance.now();
  const results = await runSteps(CHECKS, navigator.hardwareConcurrency, report);
  if (!Deno.args.includes("--no-test")) results.push(...await runSteps([TEST], 1, report));
  if (commit !== undefined) {
    const suite = { name: STATIC_CHECKS, cases: results.map(asTestCase) };
    saveReport(STATIC_CHECKS, { commit, suites: [suite] });
  }
  const failed = results.filter(({ code }) => code !== 0);
  console.log(`${((performance.now() - start) / 1000).toFixed(1)} s in all`);
  if (failed.length > 0) console.log(`failed: ${failed.map(({ step }) => step.name).join(", ")}`);
  console.log(`${results.length - failed.length} passed, ${failed.length} failed`);
  Deno.exit(failed.length > 0 ? 1 : 0);
}
