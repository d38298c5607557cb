// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Makes a release without publishing it: builds its files and notes, opens the files, and tests the
 * executable. The release workflow publishes the result of this script.
 *
 * Usage: `rehearse_release.ts [--out FOLDER] [--tag TAG] [--source-url URL] [--way compile|pack]`.
 * It writes `release/` and `notes.md` into the folder, by default a temporary one. `--tag` also
 * requires that `set_version.ts` has prepared this commit, and that every shard of the run `release`
 * is green on it. `release.ts` explains the other options.
 *
 * @module
 */

import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { VERSION } from "../lib/base/version.ts";
import { script } from "./ok.ts";
import { findSection, getNotes, UNRELEASED, withAbsoluteLinks } from "./release/changelog.ts";
import { runScript, runTool, withTempDir } from "./release/tool.ts";
import { verifyRelease } from "./release/verify.ts";
import { readCommit, requireGreenShards } from "./test_shards.ts";
import { ROOT } from "./tree.ts";

/** The executable's lab, image, RPM package, first start and client. `.ci/run` has all tests. */
const TESTS = [
  "scripts/set_version_test.ts",
  "tests/install/packaging_test.ts",
  "tests/server/setup_test.ts",
  "tests/cli/client_test.ts",
];

/** The notes of the tag's release, or without a tag those of the next release, if it has any. */
export function chooseNotes(changelog: string, tag: string | undefined): string {
  const hasUnreleased = Boolean(findSection(changelog, UNRELEASED));
  if (tag !== undefined && tag !== `v${VERSION}`) {
    throw new Error(
      `The tag "${tag}" is not that of version ${VERSION}: run "deno task release:version" first`,
    );
  }
  if (tag !== undefined && hasUnreleased) {
    throw new Error(`CHANGELOG.md has text under "## ${UNRELEASED}": move it to ${VERSION}`);
  }
  return getNotes(changelog, hasUnreleased ? UNRELEASED : VERSION);
}

async function runWithOutput(args: string[], env: Record<string, string> = {}): Promise<void> {
  const command = new Deno.Command(Deno.execPath(), { args, env, cwd: ROOT, stdin: "null" });
  const { code } = await command.spawn().status;
  if (code !== 0) throw new Error(`"deno ${args.join(" ")}" failed with exit code ${code}`);
}

async function main(temporary: string): Promise<void> {
  const text = { type: "string" } as const;
  const { values: { out = temporary, tag, ...build } } = parseArgs({
    args: Deno.args,
    options: { out: text, tag: text, "source-url": text, way: text },
  });
  const notes = chooseNotes(await Deno.readTextFile(join(ROOT, "CHANGELOG.md")), tag);
  if (tag !== undefined) requireGreenShards("release", await readCommit());
  await runTool("jq", ["--version"]);
  await runWithOutput(script("check_released.ts", ...tag === undefined ? [] : ["--exact"]));
  const folder = resolve(out, "release");
  const options = Object.entries(build).map(([name, value]) => `--${name}=${value}`);
  await runWithOutput(script("release.ts", `--out=${folder}`, ...options));
  await Deno.writeTextFile(
    join(out, "notes.md"),
    `${withAbsoluteLinks(notes, build["source-url"] ?? ".")}\n`,
  );
  await verifyRelease(folder, console.log);
  await runWithOutput(script("run_tests.ts", ...TESTS), {
    BATUTA_TEST_PROGRAM: join(folder, `batuta-${VERSION}-linux-amd64`),
  });
  console.log(`The rehearsal of ${VERSION} passed. Nothing was published`);
}

if (import.meta.main) await runScript(() => withTempDir(main));
