// SPDX-License-Identifier: AGPL-3.0-or-later

/** Upgrades a database of schema 16, in which `destroy` has deleted known secrets. @module */

import assert from "node:assert/strict";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { openDatabase } from "../../soulstack/keeper/store/database.ts";
import { migrate, MIGRATIONS } from "../../soulstack/keeper/store/migrations.ts";
import { stackTest } from "./harness.ts";
import { useEmptyDatabase } from "./old_database.ts";

interface Step {
  readonly incarnation: string;
  readonly sid?: string;
  readonly kind?: string;
  readonly is_dry?: boolean;
  readonly input?: Record<string, string>;
  readonly module?: string;
  readonly notes?: string[];
  readonly diff?: string;
}

const HIDDEN = "the diff contains a secret and is not shown";

function edit(line: string, path = "/conf"): string {
  return `--- ${path}\n+++ ${path}\n@@ -1,1 +1,1 @@\n-${line}\n+new\n`;
}

const BEFORE: readonly Step[] = [
  { incarnation: "again", diff: edit("before"), input: { key: "REDACTED" } },
  { incarnation: "again", kind: "destroy" },
  { incarnation: "again", diff: edit("MARKED") },
  { incarnation: "again", diff: edit("after") },
  { incarnation: "gone", notes: ["create /conf", HIDDEN], input: { key: "REDACTED" } },
  { incarnation: "gone", notes: ["change /b: content, mode", HIDDEN] },
  { incarnation: "gone", kind: "destroy" },
  { incarnation: "next", sid: "gone", diff: edit("MARKED"), is_dry: true },
  { incarnation: "next", sid: "gone", diff: edit("unrelated", "/other") },
  { incarnation: "next", sid: "gone", diff: edit("MARKED", "/b") },
  { incarnation: "plain" },
  { incarnation: "plain", kind: "destroy" },
  { incarnation: "plain", diff: edit("no secret") },
];

const AFTER: readonly Step[] = [
  { incarnation: "next", sid: "gone", diff: edit("replaced", "/b") },
  { incarnation: "next", sid: "elsewhere", diff: edit("another host") },
  { incarnation: "next", sid: "gone", diff: edit("MARKED"), is_dry: true },
  { incarnation: "next", sid: "gone", diff: edit("MARKED"), module: "core.line.present" },
  { incarnation: "next", sid: "gone", diff: edit("MARKED") },
  { incarnation: "next", sid: "gone", diff: edit("replaced") },
];

stackTest("an upgrade hides the secrets that a destroy run has forgotten", async (stack) => {
  const { postgres } = parseKeeperConfig(stack.document("a"));
  const sql = await openDatabase(await useEmptyDatabase(stack), postgres);
  stack.defer(() => sql.end());
  await migrate(sql, MIGRATIONS.slice(0, 16));
  const steps = [...BEFORE, ...AFTER];
  for (const [index, step] of steps.entries()) {
    if (index === BEFORE.length) await migrate(sql);
    const { incarnation, sid = incarnation, module = "core.file.present", notes = [] } = step;
    const at = (ms: number) => new Date(index * 1000 + ms);
    await sql`insert into runs (apply_id, kind, incarnation, service, scenario, ref, commit, is_dry,
        input, status, options, started_at, finished_at)
      values (${String(index)}, ${step.kind ?? "scenario"}, ${incarnation}, 'app', 'create', '', '',
        ${step.is_dry ?? false}, ${sql.json(step.input ?? {})}, 'success', '{"converges": true}',
        ${at(0)}, ${at(900)})`;
    await sql`insert into task_results
        (run, sid, plan_index, name, module, place, status, attempts, notes, diff, created_at)
      values (${String(index)}, ${sid}, 0, '', ${module}, '', 'changed', 1, ${notes},
        ${step.diff ?? ""}, ${at(500)})`;
  }
  assert.deepEqual(
    (await sql`select diff from task_results order by id`).map(({ diff }) => diff),
    steps.map(({ diff = "" }) =>
      diff.replace(/@@ .*MARKED.*/s, "(not shown: the previous content may have a secret)\n")
    ),
  );
  const events = await sql`select payload from audit_log where event = 'run.diffs_removed'`;
  assert.deepEqual(
    events.map(({ payload }) => `${payload.incarnation} ${payload.files}`).sort(),
    ["again /conf", "next /b,/conf"],
  );
  const incomplete = await sql`select owner from known_secrets where is_incomplete`;
  assert.deepEqual(incomplete.map(({ owner }) => owner), ["incarnation gone"]);
});
