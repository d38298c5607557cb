// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok } from "node:assert/strict";
import type { JobResult } from "../../../adapters/kubernetes/jobs.ts";
import { type HookRun, HookRun_Phase as Phase } from "../../../proto/gen/batuta/hook_pb.ts";
import { findClusterWait, isDue, planRuns, type RunFacts, withResult } from "./hook_plan.ts";
import { type Hook, hooksProblem } from "../../safety/guards/hook_syntax.ts";

const HOOK: Hook = { name: "noout", scope: "cluster", before: "set", after: "unset" };
const IDLE: RunFacts = {
  runs: [],
  hooks: [HOOK],
  skipped: [],
  requests: [],
  unready: new Set(),
  nowMs: 0,
};
const PASSED: JobResult = { kind: "passed" };
const FAILED: JobResult = { kind: "failed", reason: "exit 1", output: "no quorum" };

function plan(runs: HookRun[], down: string[], more: Partial<RunFacts> = {}): HookRun[] {
  const requests = down.map((id) => ({ id, node: id, request: id }));
  return planRuns({ ...IDLE, runs, requests, ...more });
}

const end = (runs: HookRun[], result: JobResult) =>
  runs.flatMap((run) => withResult(run, result, 0) ?? []);
const phasesOf = (runs: HookRun[]) => runs.map(({ phase }) => Phase[phase]).join();
const BEGUN = plan([], ["a"]);
const ACTIVE = end(BEGUN, PASSED);

Deno.test("the second Job waits for the first, and for the last machine", () => {
  deepStrictEqual(phasesOf(plan(BEGUN, [])), "BEFORE");
  deepStrictEqual(phasesOf(plan(end(BEGUN, FAILED), [])), "AFTER");
  deepStrictEqual(phasesOf(plan(plan(ACTIVE, ["a", "b"]), ["b"])), "ACTIVE");
  const unready = new Set(["a"]);
  const canceled = plan(ACTIVE, [], { unready });
  deepStrictEqual(phasesOf(canceled), "ACTIVE");
  deepStrictEqual(phasesOf(plan(canceled, [], { unready, nowMs: 600_000 })), "AFTER");
});

Deno.test("a machine does not join a run that is ending", () => {
  const ending = plan(plan(ACTIVE, []), ["b"]);
  deepStrictEqual(ending.map(({ machines }) => machines), [[]]);
  deepStrictEqual(phasesOf(plan(end(ending, PASSED), ["b"])), "BEFORE");
});

Deno.test("the second Job follows an edit, and outlives a deletion", () => {
  deepStrictEqual(plan(ACTIVE, [], { hooks: [{ ...HOOK, after: "new" }] })[0]?.afterJob, "new");
  deepStrictEqual(plan(ACTIVE, [], { hooks: [] })[0]?.afterJob, "unset");
});

Deno.test("a failed Job is repeated and holds the cluster, unless its hook is turned off", () => {
  const [run] = end(BEGUN, FAILED);
  ok(run);
  deepStrictEqual(
    findClusterWait([run], IDLE)?.message,
    'the "before" Job of hook "noout" fails: no quorum',
  );
  const later = { ...IDLE, nowMs: 30_000 };
  deepStrictEqual([isDue(run, IDLE), isDue(run, later)], [false, true]);
  for (const facts of [{ ...later, skipped: ["noout"] }, { ...later, hooks: [] }]) {
    deepStrictEqual([isDue(run, facts), findClusterWait([run], facts)], [false, undefined]);
  }
});

Deno.test("an invalid list of hooks is refused with its cause", () => {
  const job = "{spec: {template: {spec: {containers: [{image: a}]}}}}";
  const valid = `- {name: a, scope: Machine, after: ${job}}\r\n`;
  for (const text of [valid, "", "[]"]) deepStrictEqual(hooksProblem(text), undefined);
  const cases: [string, RegExp][] = [
    ["hooks.yaml", /must be a YAML list/],
    ["[", /must be a YAML list/],
    [valid + valid, /two hooks named "a"/],
    [valid.replace("after", "post"), /"post" is none of the keys/],
    [valid.replace("scope: Machine,", ""), /scope must be/],
    [valid.replace("name: a", "name: a b"), /name must have/],
    [valid.replace(job, "{}"), /after must have exactly one item/],
    [valid.replace(job, "null"), /needs a Job/],
    [valid.repeat(500), /the limit is 16384/],
  ];
  for (const [text, cause] of cases) match(hooksProblem(text) ?? "", cause);
});
