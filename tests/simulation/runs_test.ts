// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { SEED } from "../../lib/base/testing_seed.ts";
import { tableInMemory } from "./run_table.ts";
import { simulateRun } from "./runs.ts";

Deno.test("S57: under crashes and lost messages, no task is sent twice and the committed state matches the hosts", async () => {
  const ends: Record<string, number> = {};
  for (let index = 0; index < Number(Deno.env.get("BATUTA_SEEDS") ?? 20); index++) {
    const status = await simulateRun(SEED + index, tableInMemory("run"));
    ends[status] = (ends[status] ?? 0) + 1;
  }
  if (Deno.env.has("BATUTA_SEEDS")) console.log(ends);
});
