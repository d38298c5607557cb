// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses a task that calls a module, and validates the parameters that have literal values.
 *
 * @module
 */

import { join } from "node:path/posix";
import type { Node } from "../document/node.ts";
import { type Cell, type Cells, readCell, readCells } from "../expression/cell.ts";
import { type ExpressionContext, IMPURE, readExpression } from "../expression/expression.ts";
import type { Read } from "../expression/parse.ts";
import { findPattern } from "../expression/pattern.ts";
import { type Findings, sourceError, suggest } from "../finding.ts";
import { memoize } from "../memoize.ts";
import { ANSIBLE, ROLE } from "../modules/ansible_states.ts";
import { MODULE_STATES } from "../modules/catalogue.ts";
import { parseDurationMs } from "../modules/forms.ts";
import type { ModuleState } from "../modules/module_state.ts";
import { checkParams } from "../modules/params.ts";
import { checkModuleCall, readRoleCall } from "./ansible_calls.ts";
import { findCopiedSource } from "./copied_files.ts";
import { listExitCodeReads, resultWith } from "./registers.ts";
import type { ModuleAction, TaskListContext } from "./task.ts";

/** The module state that renders a template. */
export const RENDERED = "core.file.rendered";

/** The module state that prints values. A host receives `core.noop.run` instead. */
export const PRINT = "core.debug.print";

/** The module states that read the repository, each with the state that a host receives instead. */
export const SENT_AS: ReadonlyMap<string, string> = new Map([
  [RENDERED, "core.file.present"],
  ["core.file.copied", "core.file.present"],
  ["core.directory.copied", "core.directory.present"],
]);

const PENDING = Symbol("an expression gives it");
const MAX_CACHED_SOURCES = 1000;
const DEFAULT_RETRY_DELAY_MS = 5000;

/** Timers cannot exceed 2^31 ms. */
const MAX_DURATION_MS = 24 * 86_400_000;

/** Returns the fields of a module's result, if they are known. */
export function resultFieldsOf(state: ModuleState | undefined): readonly string[] | undefined {
  return state?.hasAnyResult ? undefined : state?.result;
}

/** Reads the module and its parameters. A module of Ansible becomes a call of the adapter. */
function readCall(
  node: Node,
  setting: ExpressionContext,
  { manifest, customModules }: TaskListContext,
): Pick<ModuleAction, "module" | "params"> {
  const [name, params] = [node.get("module"), node.get("params")];
  const collection = name?.text?.split(".", 2).join(".") ?? "";
  const isOfAnsible = collection === "ansible.builtin" ||
    manifest?.get("ansible_collections")?.items.some(({ text }) => text === collection);
  if (name === undefined || !isOfAnsible || customModules.has(collection)) {
    return { module: name?.text ?? "", params: readCells(params, setting) };
  }
  const cells = new Map([["module", readCell(name, setting)]]);
  if (params?.entries.size) cells.set("args", readCell(params, setting));
  // Ansible reads YAML 1.1, where 0644 is an octal number.
  for (const [key, { value, written, place }] of params?.entries ?? []) {
    if (typeof value !== "bigint" || !/^0\d/.test(written)) continue;
    const message = `Parameter "${key}" would become a decimal number: put it in quotes`;
    setting.findings.error(place, "module_param_invalid", message);
  }
  return { module: ANSIBLE, params: cells };
}

/** Parses the keys that only a task with `module` has. */
export function readModuleAction(
  node: Node,
  setting: ExpressionContext,
  unit: TaskListContext,
): ModuleAction {
  const { findings } = setting;
  const { module, params } = readCall(node, setting, unit);
  const state = MODULE_STATES.get(module);
  if (state === undefined) checkCustom(module, node.get("module") ?? node, unit);
  if (node.get("params") === undefined) {
    findings.error(
      node.place,
      "missing_required_field",
      'Add the key "params"; write "params: {}" for none',
    );
  } else if (state !== undefined) {
    reportParams(state, writtenOf(params), node, findings);
    checkWritten(state, params, findings);
  }
  if (module === ANSIBLE) checkModuleCall(params, findings);
  const findTemplate = templateFinder(unit);
  const named = module === RENDERED ? params.get("template") : undefined;
  const found = named?.kind === "constant"
    ? findings.attempt(() => findTemplate(named.node.written, named.node.place))
    : undefined;
  if (named !== undefined && found?.template?.fields.has("input") !== false) {
    unit.seen.reads.push({ path: ["input"], offset: 0, comparedWith: [] });
  }
  const after = {
    ...setting,
    names: {
      ...setting.names,
      register: unit.registers.withSelf(resultWith(resultFieldsOf(state))),
    },
  };
  const verdict = (key: string) => {
    const expression = readExpression(node.get(key), { ...after, without: IMPURE });
    return expression?.text === "true" || expression?.text !== "false" && expression;
  };
  const retry = node.get("retry");
  const count = retry?.get("count")?.value;
  const reads: Read[] = [];
  const until = readExpression(retry?.get("until"), { ...after, without: IMPURE });
  const output = readOutput(node.get("output"), { ...after, reads }, unit);
  for (const read of reads) setting.reads?.push(read);
  const rules = readRules(node, state, until, unit);
  // With `fail_on_exit_code`, the task has always failed.
  if (rules.failsOnExitCode && !rules.declared.failsOnExitCode) {
    unit.registers.declareStrict(node, reads);
  }
  return {
    kind: "module",
    module,
    state,
    plugin: unit.customModules.get(module.split(".", 2).join(".")),
    params,
    findTemplate,
    findSource: readSource(module, params.get("source"), node, unit),
    findRole: module === ROLE ? readRoleCall(params, node, unit) : undefined,
    changedWhen: verdict("changed_when"),
    failedWhen: verdict("failed_when"),
    ...rules,
    octalLiterals: unit.sources.octalLiterals,
    until,
    attempts: typeof count === "bigint" ? Number(count) : 1,
    delayMs: readDuration(retry?.get("delay"), 0, findings) ?? DEFAULT_RETRY_DELAY_MS,
    timeoutMs: readDuration(node.get("timeout"), 1, findings),
    isUnlogged: node.get("no_log")?.value === true,
    output,
  };
}

function readRules(
  node: Node,
  state: ModuleState | undefined,
  until: ModuleAction["until"],
  { manifest }: TaskListContext,
): Pick<ModuleAction, "failsOnExitCode" | "declared"> {
  const isUnjudged = state?.result.includes("exit_code") === true && !node.get("failed_when");
  const isAwaited = listExitCodeReads(until?.parsed.reads ?? []).includes("self");
  const declared = {
    failsOnExitCode: manifest?.get("fail_on_exit_code")?.value === true && isUnjudged &&
      !node.get("retry")?.get("until"),
    protectsDependents: manifest?.get("protect_dependents")?.value === true,
  };
  return { failsOnExitCode: isUnjudged && !isAwaited, declared };
}

/** Validates a task's parameters and reports each violation at the parameter's position. */
export function reportParams(
  state: ModuleState,
  given: Readonly<Record<string, unknown>>,
  task: Node,
  findings: Findings,
): void {
  const params = task.get("params") ?? task;
  // The messages about a secret parameter do not quote its value.
  const secret = Object.entries(state.params).map((
    [name, param],
  ) => [name, { ...param, secret: true }]);
  const checked = task.get("no_log")?.value === true
    ? { ...state, params: Object.fromEntries(secret) }
    : state;
  for (
    const { code, param, message } of checkParams(checked, given, (value) => value === PENDING)
  ) {
    const at = params.entries.get(param);
    findings.error(
      at === undefined || code === "unknown_key" ? (at ?? params).keyPlace : at.place,
      code === "mode_not_a_string" ? code : "module_param_invalid",
      message,
    );
  }
}

/**
 * Checks the source text of parameters, since YAML changes unquoted values like `0755` or `1.10`.
 */
function checkWritten(state: ModuleState, params: Cells, findings: Findings): void {
  for (const [name, { kind, node }] of params) {
    const refuse = ({ place }: Node, fault: string) =>
      findings.error(place, "module_param_invalid", `Parameter "${name}" ${fault}`);
    const type = state.params[name]?.type;
    if (type && name === "regexp" && kind === "constant" && !findPattern(node.written)) {
      refuse(node, "must be an RE2 pattern, which has no look-around and no back references");
    }
    if (type !== "scalar" && type !== "strings" && type !== "map") continue;
    for (const each of [node, ...node.items, ...node.entries.values()]) {
      if (typeof each.value === "object" || String(each.value) === each.written) continue;
      refuse(each, "would not reach the host as it is written here: put this value in quotes");
    }
  }
}

function writtenOf(cells: Cells): Record<string, unknown> {
  const written = (cell: Cell): unknown => {
    if (cell.kind === "list") return cell.items.map(written);
    if (cell.kind === "map") return writtenOf(cell.entries);
    return cell.kind === "constant" ? cell.node.value : PENDING;
  };
  return Object.fromEntries([...cells].map(([name, cell]) => [name, written(cell)]));
}

function checkCustom(
  module: string,
  node: Node,
  { sources, customModules, destinies }: TaskListContext,
): void {
  const parts = module.split(".");
  const name = parts.slice(0, 2).join(".");
  if (parts.length !== 3 || parts[0] !== "core" && customModules.has(name)) return;
  const siblings = [...MODULE_STATES.keys()].filter((each) => each.startsWith(`${name}.`));
  const hint = parts[0] === "core"
    ? suggest(module, siblings.length > 0 ? siblings : MODULE_STATES.keys())
    : `declare "${name}" under ${
      destinies ? '"modules" of service.yml' : '"required_modules" of destiny.yml'
    }, or under "ansible_collections"`;
  sources.findings.error(node.place, "module_unknown", `There is no module "${module}": ${hint}`);
}

function readSource(
  module: string,
  cell: Cell | undefined,
  task: Node,
  { sources, templateFolders }: TaskListContext,
): ModuleAction["findSource"] {
  const [isDirectory, { place }] = [module === "core.directory.copied", cell?.node ?? task];
  const find = memoize(
    MAX_CACHED_SOURCES,
    (name) => findCopiedSource(sources, templateFolders, { name, isDirectory, place }),
  );
  if (SENT_AS.has(module) && cell?.kind === "constant") {
    sources.findings.attempt(() => find(cell.node.written));
  }
  return find;
}

function templateFinder(
  { sources, templateFolders }: TaskListContext,
): ModuleAction["findTemplate"] {
  return (name, from) => {
    if (name.startsWith("/") || name.split("/").includes("..")) {
      throw sourceError(
        from,
        "module_param_invalid",
        'A template path must be relative and must not contain "..", as in "templates/NAME.tmpl"',
      );
    }
    const paths = templateFolders.map((folder) => join(folder, name));
    const file = paths.find((path) => sources.files.has(path));
    if (file !== undefined) return { file, template: sources.template(file) };
    throw sourceError(
      from,
      "io_error",
      `There is no template "${name}": create ${paths.join(" or ")}`,
    );
  };
}

function readDuration(
  node: Node | undefined,
  leastMs: number,
  findings: Findings,
): number | undefined {
  if (node?.text === undefined) return undefined;
  const ms = parseDurationMs(node.text);
  if (ms !== undefined && ms >= leastMs && ms <= MAX_DURATION_MS) return Math.round(ms);
  findings.error(
    node.place,
    "duration_invalid",
    `"${node.text}" must be a duration from ${leastMs}ms to 24d, such as "30s" or "1h30m"`,
  );
  return undefined;
}

function readOutput(
  node: Node | undefined,
  setting: ExpressionContext,
  { output, seen }: TaskListContext,
): Cells {
  for (const [name, each] of node?.entries ?? []) {
    seen.outputs.add(name);
    if (output?.has(name)) continue;
    const hint = output === undefined ? "only a destiny has one" : suggest(name, output.keys());
    setting.findings.error(each.keyPlace, "unknown_key", `There is no output "${name}": ${hint}`);
  }
  return readCells(node, setting);
}
