// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evaluates the assertions of a test case. A case passes if there is no error. @module */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { type Finding, Findings, findingsOf, formatFinding } from "../finding.ts";
import { stateScope } from "../plan/preflight.ts";
import type { View } from "../plan/view.ts";
import type { Transform } from "../source/migrations.ts";
import { fieldsOf } from "../source/state_changes.ts";
import { changeState } from "../state/change.ts";
import { applyMigration } from "../state/migrate.ts";
import { mapOf } from "../value.ts";
import { listDifferences, listSubsetDifferences } from "./differences.ts";
import { type PlannedTask, renderCase, type Subject } from "./render_case.ts";

const FAILED = "case_failed";
const MAX_LISTED = 8;

function describe({ task: { name, node: { place } } }: PlannedTask): string {
  return `"${name}" (${place.file}:${place.line})`;
}

function report(findings: Findings, at: Node, title: string, lines: readonly string[]): void {
  if (lines.length === 0) return;
  const more = lines.length > MAX_LISTED ? [`and ${lines.length - MAX_LISTED} more`] : [];
  findings.error(at.place, FAILED, [title, ...lines.slice(0, MAX_LISTED), ...more].join("\n"));
}

/** Returns the rendered task that differs least from a pattern. No differences mean a match. */
function findNearest(
  pattern: Node,
  tasks: readonly PlannedTask[],
): { planned: PlannedTask; lines: string[] } | undefined {
  const { module, id, when, params_subset: subset = {} } = mapOf(pattern.value);
  const keys = Object.entries(mapOf(subset));
  const candidates = tasks.filter((each) => each.module === module).flatMap((planned) => {
    const { register, node, when: condition } = planned.task;
    const head = [
      ...id ? listDifferences("id", id, register ?? node.get("id")?.text) : [],
      ...when ? listDifferences("when", when, condition?.text) : [],
    ];
    return planned.params.map((params) => {
      const byKey = keys.map(([key, value]) =>
        listSubsetDifferences("params", { [key]: value }, params)
      );
      const distance = head.length + byKey.filter((lines) => lines.length > 0).length;
      return { planned, distance, lines: [...head, ...byKey.flat()] };
    });
  });
  return candidates.sort((a, b) => a.distance - b.distance || a.lines.length - b.lines.length)[0];
}

function checkTasks(assert: Node, tasks: readonly PlannedTask[], findings: Findings): void {
  for (const pattern of assert.get("task_present")?.items ?? []) {
    const [module, nearest] = [pattern.get("module")?.text, findNearest(pattern, tasks)];
    if (nearest === undefined) findings.error(pattern.place, FAILED, `No ${module} task runs`);
    else {
      const title = `No ${module} task matches; the nearest is ${describe(nearest.planned)}`;
      report(findings, pattern, title, nearest.lines);
    }
  }
  for (const pattern of assert.get("task_absent")?.items ?? []) {
    const nearest = findNearest(pattern, tasks);
    if (nearest?.lines.length !== 0) continue;
    findings.error(pattern.place, FAILED, `Task ${describe(nearest.planned)} must be absent`);
  }
  for (const expected of assert.get("rendered_tasks")?.items ?? []) {
    const { index, module, params = {} } = mapOf(expected.value);
    const planned = tasks[Number(index)];
    if (planned === undefined) {
      findings.error(
        expected.place,
        FAILED,
        `There is no task ${index}: the plan has ${tasks.length}`,
      );
    } else {
      report(findings, expected, `Task ${index} is ${describe(planned)}`, [
        ...module ? listDifferences("module", module, planned.module) : [],
        ...listSubsetDifferences("params", params, planned.params[0] ?? {}),
      ]);
    }
  }
}

/** Returns the state after the run, and the fields of it that the scenario writes. */
function computeState(view: View, violations: Findings): { after: ValueMap; written: ValueMap } {
  const { what } = view.plan;
  if (!("scenario" in what)) return { after: {}, written: {} };
  const changes = what.scenario.stateChanges.map(({ change }) => change);
  const after = changeState(what.state, changes, stateScope(view));
  violations.attempt(() => what.service.checkState(after));
  const fields = new Set(changes.flatMap(fieldsOf));
  const written = Object.fromEntries(Object.entries(after).filter(([key]) => fields.has(key)));
  return { after, written };
}

function checkRendering(
  subject: Subject,
  node: Node,
  findings: Findings,
  violations: Findings,
): void {
  const { tasks, view } = renderCase(subject, node, violations);
  const { after, written } = computeState(view, violations);
  const assert = node.get("assert");
  if (assert === undefined) return;
  checkTasks(assert, tasks, findings);
  const [changes, whole] = [assert.get("state_changes"), assert.get("state_after")];
  if (changes !== undefined) {
    // An empty map asserts that the scenario writes nothing.
    const compare = changes.entries.size > 0 ? listSubsetDifferences : listDifferences;
    report(findings, changes, "The state changes differ", compare("state", changes.value, written));
  }
  if (whole) {
    report(findings, whole, "The state differs", listDifferences("state", whole.value, after));
  }
}

/** Runs a `case.yml`. `load` returns its subject, or throws the lint errors of the subject. */
export function checkRenderCase(node: Node, load: () => Subject): Finding[] {
  const [findings, expected] = [new Findings(), node.get("expect_render_error")];
  const violations = new Findings();
  let errors: readonly Finding[] = [];
  try {
    checkRendering(load(), node, findings, violations);
  } catch (error) {
    errors = findingsOf(error);
  }
  const isExpected = ({ code, message }: Finding) =>
    expected !== undefined && `${code}: ${message}`.includes(expected.written);
  if (expected !== undefined && ![...errors, ...violations.list()].some(isExpected)) {
    report(
      findings,
      expected,
      `Expected an error that contains ${JSON.stringify(expected.written)}, but got:`,
      errors.length > 0 ? errors.map(formatFinding) : ["no error"],
    );
  }
  // Fixtures often have only the values that their case needs, so these are warnings.
  const warnings = violations.list().filter((each) => !isExpected(each)).map((each): Finding => ({
    ...each,
    severity: "warning",
    message: `A real run would fail: ${each.message}`,
  }));
  return [...findings.list(), ...expected ? [] : errors, ...warnings];
}

/** Runs the case of one migration. @throws SourceError if the migration fails. */
export function checkMigrationCase(node: Node, steps: readonly Transform[]): Finding[] {
  const [findings, expected] = [new Findings(), node.get("state_after") ?? node];
  const after = applyMigration(mapOf(node.get("state_before")?.value), steps);
  report(
    findings,
    expected,
    "The state differs",
    listDifferences("state", mapOf(expected.value), after),
  );
  return findings.list();
}
