// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs the same scripts with the previous release and with this checkout. The previous release is
// the oracle: the scripts state no expectations.

import { deepStrictEqual, ok } from "node:assert/strict";
import { paceAt } from "../../lab/machine_core.ts";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { ROOT } from "../../scripts/tree.ts";
import { LATEST_RELEASE, RELEASES, releaseTest } from "../state/release.ts";
import { writeExecutable } from "../support/program.ts";
import { runProgram } from "../support/run_program.ts";
import { findBreaks, INTENDED_DIFFERENCES } from "./allowed.ts";
import type { Result } from "./compare.ts";
import { runCtlScript, runScript } from "./run_script.ts";

const VERSION = Object.keys(RELEASES).at(-1) ?? "";

Deno.test("each intended difference from the previous release has an upgrade note", () => {
  const notes = Deno.readTextFileSync(`${ROOT}/docs/install/upgrade-batuta.md`)
    .replace(/\s+/g, " ");
  deepStrictEqual(INTENDED_DIFFERENCES.filter(({ note }) => !notes.includes(note)), []);
});

function describeBreaks(before: Result, after: Result | undefined): string[] {
  ok(after, `this checkout has not run "${before.command}"`);
  const lines = findBreaks(before, after).map(({ path, before, after }) =>
    `  ${path || "output"}: was ${JSON.stringify(before)}, is ${JSON.stringify(after)}`
  );
  return lines.length === 0 ? [] : [before.command, ...lines, after.stdout, after.stderr];
}

await releaseTest(LATEST_RELEASE, async (source, t) => {
  // A hundred commands start sooner from an executable, even counting the time of its build.
  const [previous, current] = [`${source}/batuta-previous`, `${source}/batuta-current`];
  const build = ["run", "-A", "--no-check", "scripts/compile.ts", "--way=pack", "--out", previous];
  await runProgram(Deno.execPath(), build, { cwd: source });
  await writeExecutable(current);

  // `check` only reads, so both releases report on the same cluster.
  await using cluster = await startStandaloneCluster({
    workers: 2,
    talosVersion: "v1.14.0",
    pace: paceAt(50),
  });
  const scripts = {
    check: (program: string) => runScript("check.sh", program, { CONFIG: cluster.talosconfig }),
    ctl: runCtlScript,
    soulctl: (program: string) => runScript("soulctl.sh", program, { DOCS: `${source}/docs` }),
  };
  for (const [name, run] of Object.entries(scripts)) {
    await t.step(`${name} keeps its exit codes and its JSON`, async () => {
      const runs = [run(previous), run(current)] as const;
      // Both servers must have stopped before a failure ends the step.
      await Promise.allSettled(runs);
      const [before, after] = await Promise.all(runs);
      const breaks = before.flatMap((result, index) => describeBreaks(result, after[index]));
      ok(breaks.length === 0, `Scripts of ${VERSION} would break:\n${breaks.join("\n")}`);
    });
  }
}, "the scripts");
