// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// The recorded machines have fixed ports in their configurations, so each run has a network namespace.

import { fileURLToPath } from "node:url";
import { recordingTest } from "../../lib/base/testing_recordings.ts";
import { ROOT } from "../../scripts/tree.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { storedDataTest } from "./release.ts";

async function runInNamespace(t: Deno.TestContext, ...args: readonly string[]): Promise<void> {
  await t.step({
    name: "with the recorded machines",
    ignore: !["unshare", "ip"].every(hasProgram),
    async fn() {
      await runProgram("unshare", [
        ...["--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"],
        ...[Deno.execPath(), "run", "-A", "--no-check", ...args],
      ], { cwd: ROOT });
    },
  });
}

for (const release of ["0.4.0", "0.5.0", "0.6.0"] as const) {
  storedDataTest(
    `the half-finished rollouts of ${release} go on`,
    release,
    "sqlite",
    (recording, t) =>
      runInNamespace(
        t,
        "tests/state/recorded_rollouts_run.ts",
        release,
        fileURLToPath(recording.url(".")),
      ),
  );
}

recordingTest(
  "the half-finished operations of 0.7.0 go on",
  "data/released/60fb3922/sqlite",
  (recording, t) =>
    runInNamespace(t, "tests/state/recorded_operations_run.ts", fileURLToPath(recording.url("."))),
);
