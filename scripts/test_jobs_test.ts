// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { type Job, listUnmeasured, planJobs, runJobs } from "./test_jobs.ts";
import type { TestFile } from "./test_tiers.ts";

function file(path: string, ...locks: string[]): TestFile {
  return { path, tier: "quick", locks, parts: 1, isRandomized: false, hasMoreInFull: false };
}

Deno.test("planJobs() groups the unit tests of a package evenly, and loses no file", () => {
  const many = Array.from({ length: 34 }, (_, index) => `base/${index}_test.ts`);
  const others = [
    "rpc/a_test.ts",
    "tests/a_test.ts",
    "tests/b_test.ts",
    "/a_test.ts",
    "/b_test.ts",
  ];
  const jobs = planJobs([...many, ...others].map((path) => file(path)), {});
  deepStrictEqual(jobs.map(({ files }) => files.length), [1, 1, 1, 1, 17, 17, 1]);
  deepStrictEqual(jobs.flatMap(({ files }) => files).sort(), [...many, ...others].sort());
});

Deno.test("planJobs() groups the simulated tests of a folder, but no table or series of seeds", () => {
  const names = ["cli/a", "cli/b", "rollouts/c", "rollouts/table", "safety", "services"];
  const files = names.map((name) => file(`tests/simulation/${name}_test.ts`));
  deepStrictEqual(planJobs(files, {}).map(({ files }) => files.length), [2, 1, 1, 1, 1]);
  deepStrictEqual(listUnmeasured(files.slice(0, 3), { "tests/simulation/cli": 1 }), [
    "tests/simulation/rollouts/c_test.ts",
  ]);
});

Deno.test("planJobs() starts with the longest job, and counts jobs with one lock as one", () => {
  const files = [file("tests/a"), file("tests/b"), file("tests/c", "x"), file("tests/d", "x")];
  const jobs = planJobs(files, { "tests/a": 10, "tests/b": 50, "tests/c": 20, "tests/d": 20 });
  deepStrictEqual(jobs.map(({ name }) => name), ["tests/b", "tests/c", "tests/d", "tests/a"]);
});

Deno.test("planJobs() makes a job of each part of a file", () => {
  const jobs = planJobs([{ ...file("tests/a"), parts: 2 }], { "tests/a": 7 });
  deepStrictEqual(jobs.map(({ part, seconds }) => [part, seconds]), [["1/2", 7], ["2/2", 7]]);
});

Deno.test("runJobs() keeps its limit, and runs two holders of a lock at once only if both share it", async () => {
  const job = (name: string, ...locks: string[]): Job => ({
    name,
    files: [],
    key: name,
    locks,
    seconds: 1,
  });
  const running = new Set<string>();
  const seen: string[] = [];
  const jobs = [job("a", "x"), job("b", "x shared"), job("c"), job("d", "x shared")];
  const results = await runJobs(jobs, 2, async ({ name }) => {
    seen.push([...running.add(name)].join(""));
    await Promise.resolve();
    running.delete(name);
    return name;
  });
  deepStrictEqual(seen, ["a", "ac", "b", "bd"]);
  deepStrictEqual(results, ["a", "c", "b", "d"]);
});

Deno.test("runJobs() runs no more holders of a lock than its limit, and lets other jobs pass", async () => {
  const job = (name: string, ...locks: string[]): Job => ({
    name,
    files: [],
    key: name,
    locks,
    seconds: 1,
  });
  const started: string[] = [];
  const gate = Promise.withResolvers<void>();
  const jobs = [job("a", "x 2"), job("b", "x 2"), job("c", "x 2"), job("d")];
  const done = runJobs(jobs, 4, ({ name }) => {
    started.push(name);
    return gate.promise;
  });
  deepStrictEqual(started, ["a", "b", "d"]);
  gate.resolve();
  await done;
  deepStrictEqual(started, ["a", "b", "d", "c"]);
});

Deno.test("runJobs() uses a spare worker only after an idle sample, and no more than it has", async () => {
  const jobs = [..."abcd"].map((name): Job => ({
    name,
    files: [],
    key: name,
    locks: [],
    seconds: 1,
  }));
  const samples = [false, true, false, true, true];
  const events: string[] = [];
  const gate = Promise.withResolvers<void>();
  const sampleIdle = (): Promise<boolean> => {
    const isIdle = samples.shift() ?? true;
    events.push(isIdle ? "idle" : "busy");
    return Promise.resolve(isIdle);
  };
  await runJobs(jobs, 1, async ({ name }) => {
    events.push(name);
    if (name === "c") gate.resolve();
    await gate.promise;
    events.push("end");
  }, { count: 2, sampleIdle });
  deepStrictEqual(events.slice(0, 8), ["a", "busy", "idle", "b", "busy", "idle", "c", "end"]);
});

Deno.test("a file without a duration is listed, and starts early if its tier is long", () => {
  const files: TestFile[] = [file("base/a"), file("tests/b"), { ...file("tests/c"), tier: "full" }];
  const durations = { "tests/b": 30 };
  deepStrictEqual(listUnmeasured(files, durations), ["tests/c"]);
  deepStrictEqual(planJobs(files, durations)[0]?.name, "tests/c");
});
