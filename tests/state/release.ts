// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs earlier releases from the repository's history. @module */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { ROOT } from "../../scripts/tree.ts";

/** Runs a program in a folder and returns its output; rejects if it fails. */
export async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd, timeout: 300_000 })).stdout;
}

/** Registers a test that gets the sources of a commit in a temporary folder. */
export async function releaseTest(
  commit: string,
  test: (source: string, t: Deno.TestContext) => Promise<void>,
): Promise<void> {
  const ignore = await run(ROOT, "git", "cat-file", "-e", commit).then(() => false, () => true);
  const name = `a state of release ${commit}${ignore ? " (skipped: git does not have it)" : ""}`;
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
