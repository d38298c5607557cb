// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders the tasks of a test case with the planner of real runs. No task is executed: results come
 * from the mocks of the case, and tasks with `onchanges` or `onfail` are rendered unconditionally.
 *
 * @module
 */

import { isList, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import type { Expression } from "../expression/expression.ts";
import type { Scope } from "../expression/scope.ts";
import type { Findings } from "../finding.ts";
import { chainOf, type Entry, mayMakeSecrets } from "../plan/outline.ts";
import { makePlan, type Member, type RunSpec } from "../plan/plan.ts";
import { renderTask, templateDataOf } from "../plan/render.ts";
import { renderParams } from "../plan/rendered_params.ts";
import { KEEPER, type Result } from "../plan/results.ts";
import { View } from "../plan/view.ts";
import { Secrets } from "../secrets.ts";
import type { ServiceDefinition } from "../source/definition.ts";
import { RENDERED, reportParams } from "../source/module_task.ts";
import type { Scenario } from "../source/scenario.ts";
import type { Destiny, Task } from "../source/task.ts";
import { fieldOf, fromJson, mapOf, textsOf } from "../value.ts";

/** The scenario or destiny that a case tests. */
export type Subject =
  | { readonly service: ServiceDefinition; readonly scenario: Scenario }
  | Destiny;

/** One position in the plan: a module call, or one item of its loop. */
export interface PlannedTask {
  readonly task: Task;
  readonly module: string;
  /** The parameters on each host that runs the task. Empty if every host skips it. */
  readonly params: readonly ValueMap[];
}

function hostsOf(fixtures: ValueMap, incarnation: string): Member[] {
  const { hosts, soulprint = {} } = fixtures;
  const only = { sid: "trial-host", covens: [incarnation], soulprint };
  return (hosts && isList(hosts) ? hosts : [only]).map(mapOf).map((host) => ({
    sid: String(host["sid"]),
    covens: textsOf(host["covens"] ?? null),
    role: String(host["role"] ?? ""),
    traits: mapOf(fieldOf(host["soulprint"], "traits")),
    facts: mapOf(host["soulprint"]),
  }));
}

function specOf(subject: Subject, given: ValueMap, secrets: Secrets): RunSpec {
  const input = mapOf(given["input"]);
  const { name: usual } = "scenario" in subject ? subject.scenario : subject;
  const name = String(given["incarnation_name"] ?? usual);
  const common = { input, secrets, hosts: hostsOf(given, name), nowMs: 0, isDry: false };
  if (!("scenario" in subject)) return { ...common, what: subject };
  const service = given["use_service_essence"]
    ? subject.service
    : { ...subject.service, essence: { files: new Map(), stack: undefined } };
  const incarnation = { name, ref: "test", spec: { input, essence: mapOf(given["essence"]) } };
  return { ...common, what: { ...subject, service, incarnation, state: mapOf(given["state"]) } };
}

/** Returns the parameters as written, with the content that the host receives. */
function paramsOf(task: Task, scope: Scope, violations: Findings): ValueMap {
  const { action, node } = task;
  if (action.kind !== "module") {
    renderTask(task, scope);
    return {};
  }
  const given = renderParams(action, scope, violations);
  if (action.state !== undefined) reportParams(action.state, given, node, violations);
  const rendered = renderTask({ ...task, action: { ...action, state: undefined } }, scope);
  const sent = mapOf(fromJson(rendered?.params ?? {}));
  const template = action.module === RENDERED &&
    action.findTemplate(String(given["template"]), node.place).template;
  if (!template) return { ...given, ...sent };
  const { input = {}, self, ...data } = templateDataOf(template, mapOf(given["vars"]), scope);
  const context = {
    ...data,
    self: { choirs: [], ...mapOf(self) },
    ...template.fields.has("input") && { input },
  };
  return { ...given, ...sent, template_content: template.text, render_context: context };
}

function mockResultOf(entry: Entry, mocks: ValueMap): Result {
  const mockOf = ({ task: { register } }: Entry) => mapOf(fieldOf(mocks, register ?? ""));
  const applied = chainOf(entry.parent).filter(({ task }) => task.action.kind === "apply");
  const [fields, output] = [mockOf(entry), mapOf(applied.map(mockOf)[0])];
  const says = (key: string) => fields[key] === true || output[key] === true;
  return { status: says("failed") ? "failed" : says("changed") ? "changed" : "ok", fields, output };
}

/** Adds the secrets that `core.vault.kv-present` would generate. */
function generateSecrets({ targets = [] }: ValueMap, vault: Map<string, Value>): void {
  for (const { path, field = "password" } of isList(targets) ? targets.map(mapOf) : []) {
    vault.set(String(path), { [String(field)]: "generated", ...mapOf(vault.get(String(path))) });
  }
}

function planEntry(entry: Entry, view: View, mocks: ValueMap, violations: Findings): PlannedTask[] {
  const { task, task: { action } } = entry;
  const sids = entry.isOnKeeper ? [KEEPER] : view.plan.sids;
  const items: ValueMap[][] = [[]];
  for (const sid of sids) {
    const turns = view.isFor(entry, sid) ? view.listIterations(entry, sid) : [];
    for (const [index, { scope }] of turns.entries()) {
      (items[index] ??= []).push(paramsOf(task, scope, violations));
      view.results.add(entry, sid, mockResultOf(entry, mocks));
    }
  }
  // A skipped task keeps its position, but the tasks of a skipped include have none.
  const isDropped = chainOf(entry).some((each) =>
    each.task.node.get("include") && each.task.when && !sids.some((sid) => view.isFor(each, sid))
  );
  if (isDropped) return [];
  // An `apply` with a register follows the last task of its destiny, so that a case can name it.
  const applies = chainOf(entry.parent).filter(({ task, leaves }) =>
    task.register !== undefined && leaves.at(-1) === entry
  ).map((each) => ({
    task: each.task,
    module: "core.noop.run",
    params: sids.filter((sid) => view.isFor(each, sid)).map(() => ({})),
  }));
  if (action.kind !== "module") return applies;
  return [...items.map((params) => ({ task, module: action.module, params })), ...applies];
}

/**
 * Returns the planned tasks, and the view with their mocked results. Input bounds and module
 * parameters do not stop the rendering: their errors are added to `violations`.
 *
 * @throws SourceError
 */
export function renderCase(
  subject: Subject,
  node: Node,
  violations: Findings,
): { tasks: PlannedTask[]; view: View } {
  const fixtures = node.get("fixtures");
  const vault = new Map(Object.entries(mapOf(fixtures?.get("vault")?.value)));
  const mocks = mapOf(node.get("mocks")?.get("register")?.value);
  const lacksMock = ({ parsed }: Expression) =>
    parsed.reads.some(({ path: [name, key = ""] }) =>
      /^registers?$/.test(name) && fieldOf(mocks, key) === undefined
    );
  const plan = makePlan({
    ...specOf(subject, mapOf(fixtures?.value), new Secrets((path) => vault.get(path))),
    tolerate: (finding) => violations.error(finding, finding.code, finding.message),
  });
  const view = new View(plan, lacksMock);
  const tasks = plan.leaves.flatMap((entry) => {
    const planned = planEntry(entry, view, mocks, violations);
    if (mayMakeSecrets(entry)) {
      planned.forEach(({ params }) => generateSecrets(params[0] ?? {}, vault));
    }
    return planned;
  });
  return { tasks, view };
}
