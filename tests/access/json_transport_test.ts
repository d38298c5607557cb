// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Runs the permission tests again, with clients whose calls go through the JSON API.

import { match } from "node:assert/strict";
import { ROOT } from "../../scripts/tree.ts";
import { runProgram } from "../support/run_program.ts";

const FILES = [
  "server/api/authorizer_callers_test.ts",
  "server/api/authorizer_scopes_test.ts",
  "server/api/authorizer_streams_test.ts",
  "server/api/bearer_tokens_test.ts",
  "server/api/token_exchange_test.ts",
  "server/services/history/service_test.ts",
  "server/services/secrets/service_test.ts",
  "tests/access/rights_table_test.ts",
];

for (const file of FILES) {
  Deno.test(`${file} passes over JSON`, async () => {
    const args = ["test", "-A", "--no-check", "--preload", "./tests/support/json_preload.ts", file];
    const output = await runProgram(Deno.execPath(), args, { cwd: ROOT });
    match(output, /connected over JSON/);
  });
}
