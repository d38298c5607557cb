// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Divides a long run into shards, and says whether all of them are green.
 *
 * Usage: `test_shards.ts full|release [--list] [--reports FOLDER]`. It exits with 0 if the folder has
 * a report without failures for each shard and for the static checks, all of the current commit.
 * `--list` prints the shards' names instead, for `.ci/run --shard=NAME`.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { runScript, runTool } from "./release/tool.ts";
import { type Job, planJobs, readDurations } from "./test_jobs.ts";
import { formatReport, parseReport, type Report } from "./test_report.ts";
import { isInTiers, listTestFiles, type Tier } from "./test_tiers.ts";
import { ROOT } from "./tree.ts";

/** The tiers of each long run. */
const RUNS: ReadonlyMap<string, readonly Tier[]> = new Map([
  ["full", ["quick", "ci", "full"]],
  ["release", ["quick", "ci", "full", "release"]],
]);

/**
 * The stored CPU time of one shard, in seconds. Two cores have 4,800 in 40 minutes, but a slow host
 * needs twice the stored time, and the tools must be installed first.
 */
export const SHARD_SECONDS = 1_900;

/** The static checks run with the first shard, and take this much of it. */
const STATIC_SECONDS = 250;

/** The name of the static checks' report. */
export const STATIC_CHECKS = "static";

const REPORTS = join(ROOT, "dist/test-reports");

/** A part of a long run. */
export interface Shard {
  readonly name: string;
  readonly tiers: readonly Tier[];
  readonly jobs: readonly Job[];
}

/** Divides jobs evenly into the fewest groups that fit into a shard. Each keeps their order. */
export function divideJobs(jobs: readonly Job[]): Job[][] {
  const longestFirst = jobs.toSorted((a, b) => b.seconds - a.seconds);
  for (let count = 1;; count++) {
    const loads = Array.from({ length: count }, (_, at): number => at === 0 ? STATIC_SECONDS : 0);
    const places = new Map<Job, number>();
    for (const job of longestFirst) {
      const least = Math.min(...loads);
      const at = loads.indexOf(least);
      loads[at] = least + job.seconds;
      places.set(job, at);
    }
    if (Math.max(...loads) <= Math.max(SHARD_SECONDS, longestFirst[0]?.seconds ?? 0)) {
      return loads.map((_, at) => jobs.filter((job) => places.get(job) === at));
    }
  }
}

/** The shards of the run `full` or `release`. They depend only on the files of the commit. */
export function planShards(run: string): Shard[] {
  const tiers = RUNS.get(run);
  if (tiers === undefined) throw new Error(`Unknown run "${run}": use full or release`);
  const files = listTestFiles().filter((file) => isInTiers(file, tiers));
  return divideJobs(planJobs(files, readDurations()))
    .map((jobs, at) => ({ name: `${run}-${at + 1}`, tiers, jobs }));
}

/** The shard with a name such as `full-2`. */
export function findShard(name: string): Shard {
  const shards = planShards(name.replace(/-\d+$/, ""));
  const shard = shards.find((each) => each.name === name);
  if (shard !== undefined) return shard;
  throw new Error(`Unknown shard "${name}": use ${shards.map(({ name }) => name).join(", ")}`);
}

/** The commit of the checkout, with the suffix `-dirty` if a file differs from it. */
export async function readCommit(): Promise<string> {
  const git = async (...args: string[]): Promise<string> =>
    (await runTool("git", args, { cwd: ROOT })).trim();
  return await git("rev-parse", "HEAD") + (await git("status", "--porcelain") ? "-dirty" : "");
}

/** Stores the report of a shard or of the static checks, in place of an earlier one. */
export function saveReport(name: string, report: Report): void {
  const path = join(REPORTS, `${name}.xml`);
  Deno.mkdirSync(REPORTS, { recursive: true });
  Deno.writeTextFileSync(path, formatReport(report));
  console.log(`The report is in ${path}`);
}

/** Why a report does not show that the commit is good; empty if it does. */
export function listProblems(report: Report | undefined, commit: string): string[] {
  if (report === undefined) return ["there is no report"];
  if (report.commit.endsWith("-dirty")) return ["it ran with uncommitted changes"];
  if (report.commit !== commit) return [`it ran on commit ${report.commit}`];
  if (report.suites.every(({ cases }) => cases.length === 0)) return ["no test has run"];
  return report.suites.flatMap(({ name: suite, cases }) =>
    cases.filter(({ outcome }) => outcome === "failed").map(({ name }) => `${suite}: ${name}`)
  );
}

/** Throws with all problems, unless every shard of the run is green on the commit. */
export function requireGreenShards(run: string, commit: string, folder: string = REPORTS): void {
  const shards = planShards(run).map(({ name }) => name);
  const problems = [STATIC_CHECKS, ...shards].flatMap((name) => {
    const path = join(folder, `${name}.xml`);
    const report = existsSync(path) ? parseReport(Deno.readTextFileSync(path)) : undefined;
    return listProblems(report, commit).map((problem) => `  ${name}: ${problem}\n`);
  });
  if (problems.length > 0) {
    throw new Error(
      `The run "${run}" is not green on ${commit}, by the reports in ${folder}:\n` +
        `${problems.join("")}Run ".ci/run --shard=NAME"; ${shards[0]} includes the static checks`,
    );
  }
  console.log(`The static checks and ${shards.join(", ")} are green on ${commit}`);
}

async function main(): Promise<void> {
  const { values, positionals: [run = ""] } = parseArgs({
    allowPositionals: true,
    options: { list: { type: "boolean" }, reports: { type: "string" } },
  });
  if (!values.list) return requireGreenShards(run, await readCommit(), values.reports);
  for (const { name } of planShards(run)) console.log(name);
}

if (import.meta.main) await runScript(main);
