// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { ok } from "node:assert";
import { SEED } from "../../lib/base/testing_seed.ts";
import { endRun } from "../../soulstack/keeper/runs/ending.ts";
import { runLedger } from "../../soulstack/keeper/store/run_ledger.ts";
import { takeRun } from "../../soulstack/keeper/store/runs.ts";
import { SEAL, SIDS, simulateRun } from "../simulation/runs.ts";
import { incarnationState } from "./agents.ts";
import { stackTest } from "./harness.ts";

stackTest("S57: the simulation of runs passes with PostgreSQL storage", async (stack) => {
  const { sql } = stack;
  await sql`insert into services (name, git, ref) values ('app', '', '')`;
  for (let index = 0; index < Number(Deno.env.get("BATUTA_SEEDS") ?? 6); index++) {
    const run = `run-${index}`;
    await sql`
      insert into incarnations (name, service, ref, commit, state_schema_version, spec, status, last_run)
      values (${run}, 'app', '', '', 1, '{}', 'applying', ${run})`;
    await sql`
      insert into runs (apply_id, kind, incarnation, service, scenario, ref, commit, is_dry, input)
      values (${run}, 'scenario', ${run}, 'app', 'go', '', '', false, '{}')`;
    await sql`insert into run_hosts (run, sid) select ${run}, unnest(${SIDS}::text[])`;
    const row = await takeRun(sql, run, "any", 0);
    ok(row);
    await simulateRun(SEED + index, {
      ledger: runLedger(sql),
      take: () => takeRun(sql, run, "any", 0).then((taken) => taken && { run, epoch: taken.epoch }),
      end: ({ epoch }, verdict) => endRun(sql, SEAL, { ...row, epoch }, verdict),
      read: () => incarnationState(stack, run),
    });
  }
});
