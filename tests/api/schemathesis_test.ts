// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match } from "node:assert/strict";
import { SEED } from "../../lib/base/testing_seed.ts";
import { ROOT } from "../../scripts/tree.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";

Deno.test({
  name: `Schemathesis finds no server error and no undescribed reply (BATUTA_SEED=${SEED})`,
  ignore: !["schemathesis", "unshare", "ip"].every(hasProgram),
  async fn() {
    const output = await runProgram("unshare", [
      ...["--map-root-user", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"],
      ...[Deno.execPath(), "run", "-A", "--no-check", "tests/api/schemathesis_run.ts"],
    ], { cwd: ROOT });
    match(output, /Tested: \d{3}/);
  },
});
