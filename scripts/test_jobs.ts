// SPDX-License-Identifier: AGPL-3.0-or-later

/** Divides test files into jobs, and runs the jobs under one limit, the longest first. @module */

import { dirname, join } from "node:path";
import { packageOf, ROOT } from "./tree.ts";
import type { TestFile } from "./test_tiers.ts";

/** The files that one `deno test` process runs. */
export interface Job {
  /** The file's path, or the range of a group. */
  readonly name: string;
  readonly files: readonly string[];
  /** Its entry in the list of durations: the file's path, or the folder of a group. */
  readonly key: string;
  /** One job holds the lock `NAME` at a time, two hold `NAME 2`, and any number `NAME shared`. */
  readonly locks: readonly string[];
  /** Its stored or assumed CPU time. */
  readonly seconds: number;
  /** Its share of a file with several parts, such as `1/2`. */
  readonly part?: string;
}

/** The file with the CPU seconds of an earlier run, by {@linkcode Job.key}. */
export const DURATIONS: string = join(ROOT, "tests/durations.json");

/** Reads {@linkcode DURATIONS}. */
export function readDurations(): Record<string, number> {
  return JSON.parse(Deno.readTextFileSync(DURATIONS));
}

/**
 * Loading a package's imports takes longer than most of its tests, so its files share one load. The
 * files of the simulated world also share its compiled code and its settled clusters.
 */
const FILES_PER_GROUP = { unit: 32, simulated: 16 };

/** The assumed CPU times of files that have not been measured, in seconds. */
const GUESS = { unit: 0.5, required: 10, long: 40 };

function isUnit({ path, locks }: TestFile): boolean {
  return !/^(?:tests|\.\.)?\//.test(path) && locks.length === 0;
}

/** A table, a file with parts, or a series of seeds in `tests/simulation` itself has its own jobs. */
function isSimulated({ path, locks, parts }: TestFile): boolean {
  return /^tests\/simulation\/.+\/(?!\w*table_test)\w+\.ts$/.test(path) && locks.length === 0 &&
    parts === 1;
}

function keyOf(file: TestFile): string {
  if (isUnit(file)) return packageOf(file.path);
  return isSimulated(file) ? dirname(file.path) : file.path;
}

/** The recorded or assumed duration of a file. */
export function estimateSeconds(
  file: TestFile,
  durations: Readonly<Record<string, number>>,
): number {
  const isLong = file.tier === "full" || file.tier === "release";
  const guess = isLong ? GUESS.long : GUESS.required;
  return durations[keyOf(file)] ?? (isUnit(file) ? GUESS.unit : guess);
}

/** The files in `tests/` without a recorded duration. A long one may start last, and delay the end. */
export function listUnmeasured(
  files: readonly TestFile[],
  durations: Readonly<Record<string, number>>,
): string[] {
  return files.filter((file) => file.path.startsWith("tests/") && !(keyOf(file) in durations))
    .map(({ path }) => path);
}

/**
 * Groups the unit tests of each package, and the simulated tests of each folder; all other files stay
 * on their own. `durations` has the CPU seconds that one file or part took in an earlier run, by
 * {@linkcode Job.key}.
 */
export function planJobs(
  files: readonly TestFile[],
  durations: Readonly<Record<string, number>>,
): Job[] {
  const packages = Map.groupBy(files, keyOf);
  const jobs = [...packages].flatMap(([key, members]) => {
    const limit = FILES_PER_GROUP[members.some(isSimulated) ? "simulated" : "unit"];
    const count = Math.ceil(members.length / limit);
    const end = (index: number): number => Math.round(index * members.length / count);
    const groups = Array.from({ length: count }, (_, at) => members.slice(end(at), end(at + 1)));
    return groups.flatMap((group) => {
      const files = group.map(({ path }) => path);
      const name = files.length === 1 ? files.join() : `${files[0]} to ${files.at(-1)}`;
      const seconds = group.reduce((sum, file) => sum + estimateSeconds(file, durations), 0);
      const job = { name, files, key, seconds, locks: group.flatMap(({ locks }) => locks) };
      return splitJob(job, Math.max(...group.map(({ parts }) => parts)));
    });
  });
  // A job delays all jobs that have to wait for its locks.
  const urgency = (job: Job): number =>
    jobs.filter((other) => other !== job && isInConflict(job, other))
      .reduce((sum, other) => sum + other.seconds, job.seconds);
  return jobs.toSorted((a, b) => urgency(b) - urgency(a));
}

function splitJob(job: Job, parts: number): Job[] {
  if (parts === 1) return [job];
  return Array.from({ length: parts }, (_, at) => {
    const part = `${at + 1}/${parts}`;
    return { ...job, name: `${job.name} (${part})`, part };
  });
}

/** Whether one of two jobs may have to wait for the other. */
function isInConflict(a: Job, b: Job): boolean {
  return a.locks.map(parseLock).some((one) =>
    b.locks.map(parseLock).some((other) =>
      one.name === other.name && Math.min(one.limit, other.limit) < Infinity
    )
  );
}

/** Whether the job has to wait while all the others run. */
function mustWait(job: Job, others: readonly Job[]): boolean {
  const held = others.flatMap(({ locks }) => locks).map(parseLock);
  return job.locks.map(parseLock).some((lock) => {
    const holders = [lock, ...held.filter(({ name }) => name === lock.name)];
    return holders.some(({ limit }) => holders.length > limit);
  });
}

function parseLock(lock: string): { name: string; limit: number } {
  const [name = "", limit = "1"] = lock.split(" ");
  return { name, limit: limit === "shared" ? Infinity : Number(limit) };
}

/** Further workers, each of which starts a job only after a sample has found idle cores. */
export interface SpareWorkers {
  readonly count: number;
  readonly sampleIdle: () => Promise<boolean>;
}

/** Runs the jobs in their order, `workers` at once. A job whose lock is held lets others pass. */
export async function runJobs<Result>(
  jobs: readonly Job[],
  workers: number,
  run: (job: Job) => Promise<Result>,
  spare?: SpareWorkers,
): Promise<Result[]> {
  const waiting = new Set(jobs);
  const running = new Map<Job, Promise<void>>();
  const results: Result[] = [];
  while (waiting.size > 0 || running.size > 0) {
    const next = [...waiting].find((job) => !mustWait(job, [...running.keys()]));
    if (next === undefined || running.size >= workers + (spare?.count ?? 0)) {
      await Promise.race(running.values());
      continue;
    }
    if (spare !== undefined && running.size >= workers) {
      const isIdle = await Promise.race([...running.values(), spare.sampleIdle()]);
      if (isIdle !== true) continue;
    }
    waiting.delete(next);
    running.set(
      next,
      run(next).then((result) => {
        results.push(result);
        running.delete(next);
      }),
    );
  }
  return results;
}
