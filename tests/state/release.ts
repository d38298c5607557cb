// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs earlier releases from the repository's history. @module */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { recordingTest } from "../../lib/base/testing_recordings.ts";
import { ROOT } from "../../scripts/tree.ts";

/** The commit of each release, from the oldest to the latest. */
export const RELEASES = {
  "0.1.0": "77459a4",
  "0.2.0": "23b901b7",
  "0.3.0": "2f9d4277",
  "0.4.0": "e11197b1",
  "0.5.0": "33d53ab5",
  "0.6.0": "8d8cb508",
  "0.7.0": "60fb3922",
} as const;

/** The build of 0.1.0 that wrote state format 1. It has no Keeper. */
export const FIRST_RELEASE = "6ce3ff6";

/** The release from which most servers are upgraded. */
export const LATEST_RELEASE: string = Object.values(RELEASES).at(-1) ?? FIRST_RELEASE;

/** Whether this run tests a release. Those before the latest are in the tier `release`. */
export function isTested(commit: string): boolean {
  return commit === LATEST_RELEASE || Deno.env.get("BATUTA_WITHOUT_RELEASE_TIER") !== "1";
}

/** Registers a test of the data that a release has stored, in a folder of its recording. */
export function storedDataTest(
  name: string,
  release: keyof typeof RELEASES,
  folder: string,
  test: Parameters<typeof recordingTest>[2],
): void {
  const commit = RELEASES[release];
  if (isTested(commit)) recordingTest(name, `data/released/${commit}/${folder}`, test);
}

/** The command that runs `batuta` from the sources of a release. */
export function programOf(source: string): readonly [string, ...string[]] {
  return [Deno.execPath(), "run", "-A", `--config=${source}/deno.json`, `${source}/main.ts`];
}

/** Runs a program in a folder and returns its output; rejects if it fails. */
export async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd, timeout: 300_000 })).stdout;
}

/** Registers a test that gets the sources of a commit in a temporary folder. */
export async function releaseTest(
  commit: string,
  test: (source: string, t: Deno.TestContext) => Promise<void>,
  subject = "a state",
): Promise<void> {
  if (!isTested(commit)) return;
  const ignore = await run(ROOT, "git", "cat-file", "-e", commit).then(() => false, () => true);
  const name = `${subject} of release ${commit}${ignore ? " (skipped: git does not have it)" : ""}`;
  Deno.test(name, { ignore }, async (t) => {
    const source = await Deno.makeTempDir();
    try {
      await run(ROOT, "git", "archive", "--output", `${source}/release.tar`, commit);
      await run(source, "tar", "-xf", "release.tar");
      await test(source, t);
    } finally {
      await Deno.remove(source, { recursive: true });
    }
  });
}
