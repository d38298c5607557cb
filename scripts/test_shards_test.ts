// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, throws } from "node:assert/strict";
import { withTempDir } from "./release/tool.ts";
import type { Job } from "./test_jobs.ts";
import { failedCase, formatReport, type Report, type TestCase } from "./test_report.ts";
import {
  divideJobs,
  findShard,
  listProblems,
  planShards,
  requireGreenShards,
  SHARD_SECONDS,
} from "./test_shards.ts";
import { listFiles } from "./tree.ts";

const PASSED: TestCase = { name: "a", seconds: 0, outcome: "passed" };

function reportOf(commit: string, ...cases: TestCase[]): Report {
  return { commit, suites: [{ name: "s", cases }] };
}

Deno.test("divideJobs() makes the fewest even shards, and leaves room for the static checks", () => {
  const divide = (...times: number[]): number[][] =>
    divideJobs(times.map((seconds): Job => ({ name: "", files: [], key: "", locks: [], seconds })))
      .map((jobs) => jobs.map(({ seconds }) => seconds));
  deepStrictEqual(divide(100, 1_500), [[100, 1_500]]);
  deepStrictEqual(divide(200, 1_000, 300, 800), [[200, 800], [1_000, 300]]);
  deepStrictEqual(divide(5_000, 10), [[10], [5_000]]);
});

Deno.test("the shards of a release have every test file, and none is too long", () => {
  const shards = planShards("release");
  deepStrictEqual(
    new Set(shards.flatMap(({ jobs }) => jobs.flatMap(({ files }) => files))),
    new Set(listFiles().filter((file) => file.endsWith("_test.ts"))),
  );
  for (const { name, seconds } of shards.flatMap(({ jobs }) => jobs)) {
    ok(seconds <= SHARD_SECONDS, `${name} does not fit into a shard: divide it with "// @parts"`);
  }
});

Deno.test("findShard() names the shards that exist", () => {
  throws(() => findShard("full-99"), /Unknown shard "full-99": use full-1, full-2/);
  throws(() => findShard("ci-1"), /Unknown run "ci": use full or release/);
});

Deno.test("only a report of this very commit, with tests and without failures, is green", () => {
  const reports = [
    reportOf("c1", PASSED),
    undefined,
    reportOf("c0", PASSED),
    reportOf("c1"),
    reportOf("c1", PASSED, failedCase("b", "")),
  ];
  deepStrictEqual(reports.map((report) => listProblems(report, "c1")), [
    [],
    ["there is no report"],
    ["it ran on commit c0"],
    ["no test has run"],
    ["s: b"],
  ]);
  deepStrictEqual(listProblems(reportOf("c1-dirty", PASSED), "c1-dirty"), [
    "it ran with uncommitted changes",
  ]);
});

Deno.test("requireGreenShards() passes only with a report of the static checks and of each shard", () =>
  withTempDir(async (folder) => {
    const store = (name: string): Promise<void> =>
      Deno.writeTextFile(`${folder}/${name}.xml`, formatReport(reportOf("c1", PASSED)));
    const check = (): void => requireGreenShards("full", "c1", folder);
    throws(check, /static: there is no report\n {2}full-1: there is no report\n {2}full-2: /);
    for (const { name } of planShards("full")) await store(name);
    throws(check, /:\n {2}static: there is no report\nRun "\.ci\/run --shard=NAME"/);
    await store("static");
    check();
  }));
