// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The checks to run before a commit: formatting, lint, types and tests, limited to the working tree's
 * changes.
 *
 * Usage: `check_changed.ts [--since REVISION] [--all]`. Types are checked in the changed modules and
 * the modules that import them directly. Of the tests that depend on a changed file, those of the
 * tier `quick` run, the nearest first, as far as they fit into the time limit. `--all` runs them all.
 *
 * @module
 */

import { join } from "node:path";
import { parseArgs } from "node:util";
import { type Edge, readEdges } from "./module_graph.ts";
import { renderResult, runSteps, script, type Step, type StepResult } from "./ok.ts";
import { estimateSeconds } from "./test_jobs.ts";
import { describeTestFile, type TestFile } from "./test_tiers.ts";
import { isModule, listFiles, ROOT } from "./tree.ts";

/** The modules and tests that a set of changed files affects. */
export interface Selection {
  readonly toTypeCheck: readonly string[];
  /** Ordered by the number of imports between a test and a changed file. */
  readonly tests: readonly string[];
}

/** Follows imports backwards from the changed files; `changed` may include deleted files. */
export function selectAffected(
  changed: readonly string[],
  edges: readonly Edge[],
  existing: ReadonlySet<string>,
): Selection {
  const edgesByTarget = Map.groupBy(edges, ({ to }) => to);
  const importsOf = (file: string): Edge[] => edgesByTarget.get(file) ?? [];
  const near = new Set([...changed, ...changed.flatMap(importsOf).map(({ from }) => from)]);
  const affected = new Set(changed);
  for (const file of affected) {
    // An import of types alone cannot change the behavior of a test.
    for (const { from, kind } of importsOf(file)) if (kind !== "type") affected.add(from);
  }
  return {
    toTypeCheck: [...near].filter((file) => isModule(file) && existing.has(file)).sort(),
    tests: [...affected].filter((file) => file.endsWith("_test.ts") && existing.has(file)),
  };
}

/** The recorded time of the tests that, with the static checks, take about a minute on two cores. */
const BUDGET_SECONDS = 20;

/** Takes the quick tests of the changed files themselves, and then others in order while they fit. */
export function fitIntoBudget(
  tests: readonly TestFile[],
  changed: readonly string[],
  durations: Readonly<Record<string, number>>,
): string[] {
  const ownPaths = new Set(changed.map((file) => file.replace(/(?:_test)?\.tsx?$/, "_test.ts")));
  const { own = [], others = [] } = Object.groupBy(
    tests.filter(({ tier }) => tier === "quick"),
    ({ path }) => ownPaths.has(path) ? "own" : "others",
  );
  const chosen: string[] = [];
  let left = BUDGET_SECONDS;
  for (const test of [...own, ...others]) {
    const seconds = estimateSeconds(test, durations);
    if (seconds > left && !ownPaths.has(test.path)) continue;
    left -= seconds;
    chosen.push(test.path);
  }
  return chosen;
}

function git(...args: readonly string[]): string[] {
  const { success, stdout, stderr } = new Deno.Command("git", { args: [...args], cwd: ROOT })
    .outputSync();
  if (success) return new TextDecoder().decode(stdout).split("\0").filter(Boolean);
  throw new Error(`Cannot list the changed files: ${new TextDecoder().decode(stderr).trim()}`);
}

function stepsFor(present: readonly string[], selection: Selection, all: boolean): Step[] {
  const over = (name: string, args: readonly string[], files: readonly string[]): Step[] =>
    files.length === 0 ? [] : [{ name, args: [...args, ...files] }];
  return [
    ...over("check", ["check", "--quiet"], selection.toTypeCheck),
    ...over("test", script("run_tests.ts", ...all ? [] : ["--tier=quick"]), selection.tests),
    ...over("fmt", ["fmt", "--check", "--quiet", "--permit-no-files"], present),
    ...over("lint", ["lint", "--quiet", "--permit-no-files"], present.filter(isModule)),
    { name: "imports", args: script("check_imports.ts") },
    { name: "tidy", args: script("tidy.ts") },
  ];
}

async function main(): Promise<number> {
  const { values: { since, all } } = parseArgs({
    args: Deno.args,
    options: {
      since: { type: "string", default: "HEAD" },
      all: { type: "boolean", default: false },
    },
  });
  const changed = [
    ...git("diff", "--name-only", "--no-renames", "-z", since, "--"),
    ...git("ls-files", "--others", "--exclude-standard", "-z"),
  ];
  if (changed.length === 0) {
    console.log(`No file differs from ${since}; use --since REVISION to check commits`);
    return 0;
  }
  const files = listFiles();
  const existing = new Set(files);
  const selection = selectAffected(
    changed,
    await readEdges(files.filter(isModule), ROOT),
    existing,
  );
  const read = (path: string): string => Deno.readTextFileSync(join(ROOT, path));
  const tests = all ? selection.tests : fitIntoBudget(
    selection.tests.map((path) => describeTestFile(path, read(path))),
    changed,
    JSON.parse(read("tests/durations.json")),
  );
  const steps = stepsFor(
    changed.filter((file) => existing.has(file)),
    { ...selection, tests },
    all,
  );
  const report = (result: StepResult): void => console.log(renderResult(result, false));
  const results = await runSteps(steps, navigator.hardwareConcurrency, report);
  if (tests.length < selection.tests.length) {
    console.log(
      `Ran ${tests.length} of ${selection.tests.length} affected test files; --all runs the others`,
    );
  }
  const failed = results.filter(({ code }) => code !== 0).length;
  console.log(`${results.length - failed} passed, ${failed} failed`);
  return failed > 0 ? 1 : 0;
}

if (import.meta.main) Deno.exit(await main());
