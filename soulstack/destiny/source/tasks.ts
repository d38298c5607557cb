// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses a task list, including its blocks and included files, in execution order. @module */

import { join } from "node:path/posix";
import type { Node } from "../document/node.ts";
import { checkForm } from "../document/shape.ts";
import { type Cell, type Cells, readCell, readCells } from "../expression/cell.ts";
import { type ExpressionContext, IMPURE, readExpression } from "../expression/expression.ts";
import { type KnownNames, type Names, soulprintWith } from "../expression/names.ts";
import type { Read } from "../expression/parse.ts";
import { Findings, suggest } from "../finding.ts";
import { violationsOf } from "../input/check.ts";
import { textsOf } from "../value.ts";
import { readModuleAction, resultFieldsOf } from "./module_task.ts";
import { resultWith } from "./registers.ts";
import { COVEN, FILES } from "./shapes.ts";
import type { Action, Loop, Task, TaskListContext } from "./task.ts";
import {
  type InheritedSettings,
  readInheritedSettings,
  readKind,
  type TaskKind,
} from "./task_keys.ts";
import { originOf, readBoundName, readTraced, type Traced } from "./vars.ts";

/** Limits the task count, which doubles at every level if each file includes the next twice. */
export const MAX_TASKS = 20_000;
const MAX_LEVELS = 32;

interface Level extends InheritedSettings {
  readonly unit: TaskListContext;
  readonly names: Names;
  /** The file of each enclosing task list, the outermost first. */
  readonly way: readonly string[];
  /** Whether the tasks are under `always` or `onfail`, and so run after a failure. */
  readonly followsFailure: boolean;
}

/** Reads the tasks of a scenario or a destiny. */
export function readTasks(list: Node | undefined, names: Names, unit: TaskListContext): Task[] {
  return readList(list, {
    unit,
    names,
    way: [],
    followsFailure: false,
    isSerial: false,
    runsOnce: false,
    isOnKeeper: false,
    choosesHosts: false,
  });
}

function readList(list: Node | undefined, outer: Level): Task[] {
  const { seen, sources: { findings }, destinies } = outer.unit;
  if (list === undefined || seen.tasks > MAX_TASKS) return [];
  seen.tasks += list.items.length;
  if (seen.tasks > MAX_TASKS || outer.way.length > MAX_LEVELS) {
    findings.error(
      list.place,
      "limit_exceeded",
      `At most ${MAX_TASKS} tasks in ${MAX_LEVELS} levels of blocks and includes are allowed`,
    );
    return [];
  }
  const way = [...outer.way, list.place.file];
  return list.items.flatMap((node) => {
    const kind = readKind(node, destinies !== undefined, findings);
    return kind === undefined
      ? []
      : readTask(node, kind, { ...outer, way, ...readInheritedSettings(node, outer, findings) });
  });
}

function readTask(node: Node, kind: TaskKind, level: Level): Task {
  const { unit, isOnKeeper } = level;
  const { registers, sources: { findings } } = unit;
  const reads: Read[] = [];
  const names = isOnKeeper ? { ...level.names, soulprint: soulprintOfRun(unit) } : level.names;
  const { vars, loop, outside, inside } = readBindings(node, { findings, names, reads }, unit);
  const head = {
    node,
    vars,
    loop,
    when: readExpression(node.get("when"), { ...outside, without: IMPURE }),
    where: readExpression(node.get("where"), outside),
    on: readOn(node.get("on"), outside),
    onchanges: registers.readList(node.entries.get("onchanges")),
    onfail: registers.readList(node.entries.get("onfail")),
    require: readRequire(node.get("require"), unit),
    tags: textsOf(node.get("tags")?.value ?? null),
    serial: readSerial(node.get("serial"), outside),
    delegateTo: readOptional(node.get("delegate_to"), inside),
    runsOnce: node.get("run_once")?.value === true,
    register: node.get("register")?.text,
  };
  if (kind === "include" && head.when && originOf(head.when.parsed.reads, outside.names).isOfHost) {
    findings.error(
      head.when.node.place,
      "include_when_dynamic_unsupported",
      'The "when" of an include cannot read "register" or "soulprint": put it on a block around the include',
    );
  }
  const followsFailure = level.followsFailure || head.onfail.length > 0;
  const action = readAction(node, kind, inside, { ...level, names: inside.names, followsFailure });
  // After a failure, a task can see any exit code.
  if (!followsFailure) registers.checkExitCodeReads(reads);
  const state = action.kind === "module" ? action.state : undefined;
  if (
    (state !== undefined || action.kind === "apply") && (state?.onKeeper ?? false) !== isOnKeeper &&
    !state?.isOpen
  ) {
    findings.error(
      node.place,
      "keeper_target_conflict",
      isOnKeeper
        ? 'This task runs on hosts: remove "on: keeper"'
        : 'This module runs on the Keeper: add "on: keeper"',
    );
  }
  for (const read of reads) unit.seen.reads.push(read);
  const usual = node.get("module")?.text ?? kind;
  const task = {
    ...head,
    action,
    name: node.get("name")?.text ?? usual,
    reads: registers.namedBy(reads),
  };
  const fields = action.kind === "apply"
    ? action.destiny && [...action.destiny.output.keys()]
    : resultFieldsOf(state);
  registers.declare(
    node,
    { ...resultWith(fields), isUnlogged: hasUnloggedOutput(task) },
    isOnKeeper,
  );
  return task;
}

/** The facts that are available where there is no single host. */
function soulprintOfRun({ destinies }: TaskListContext): KnownNames {
  return destinies ? soulprintWith("hosts") : soulprintWith();
}

function readOptional(node: Node | undefined, setting: ExpressionContext): Cell | undefined {
  return node && readCell(node, setting);
}

/** The batch size is the same for all hosts, and is checked before the run. */
function readSerial(node: Node | undefined, setting: ExpressionContext): Cell | undefined {
  const names = Object.entries(setting.names)
    .filter(([name]) => ["input", "essence", "state", "compute"].includes(name));
  return readOptional(node, { ...setting, names: Object.fromEntries(names), without: IMPURE });
}

function readRequire(node: Node | undefined, { registers }: TaskListContext): Task["require"] {
  if (node?.value === "all") return "all";
  return node?.items.length ? registers.readList(node) : [];
}

function hasUnloggedOutput({ action }: Task): boolean {
  if (action.kind === "module") return action.isUnlogged && action.output.size > 0;
  if (action.kind === "apply") return action.destiny?.tasks.some(hasUnloggedOutput) ?? false;
  return action.kind === "block" &&
    [...action.tasks, ...action.always ?? []].some(hasUnloggedOutput);
}

/** In a scenario, expressions that cover all hosts see each register as a map keyed by SID. */
function overHosts(setting: ExpressionContext): ExpressionContext {
  const { names } = setting;
  return names["registers"]
    ? { ...setting, names: { ...names, register: names["registers"] } }
    : setting;
}

function withVars(
  setting: ExpressionContext,
  vars: readonly (readonly [string, Traced])[],
): ExpressionContext {
  if (vars.length === 0) return setting;
  const [own, outer] = [new Map(vars), setting.names["vars"]];
  const keys = {
    get: (name: string) => own.get(name)?.known ?? outer?.keys?.get(name),
    keys: () => [...own.keys(), ...outer?.keys?.keys() ?? []].values(),
  };
  return { ...setting, names: { ...setting.names, vars: { ...outer, keys } } };
}

/**
 * Parses `vars` and `loop`. Expressions outside the loop see only the vars that do not use the
 * item.
 */
function readBindings(
  node: Node,
  setting: ExpressionContext,
  unit: TaskListContext,
): { vars: Cells; loop: Loop | undefined; outside: ExpressionContext; inside: ExpressionContext } {
  const { findings } = setting;
  const loop = node.get("loop");
  const list = loop?.get("items");
  const [as = "item", indexAs] = ["as", "index_as"].map((key) =>
    readBoundName(loop?.get(key), findings)
  );
  if (loop !== undefined && as === indexAs) {
    findings.error(loop.place, "name_invalid_format", '"as" and "index_as" need different names');
  }
  const bound = loop === undefined ? [] : [as, indexAs ?? as];
  const withItem = (known: KnownNames): ExpressionContext => ({
    ...setting,
    names: { ...setting.names, ...Object.fromEntries(bound.map((name) => [name, known])) },
  });
  const readOwn = (own: ExpressionContext) =>
    [...node.get("vars")?.entries ?? []].map(([name, each]) =>
      [name, readTraced(each, own, name)] as const
    );
  const free = readOwn({ names: withItem({}).names, findings: new Findings() })
    .filter(([, { reads }]) => !reads.some(({ path }) => bound.includes(path[0])));
  const outside = withVars(setting, free);
  const items = list && readTraced(list, overHosts(outside));
  if (items?.cell.kind === "constant" && list?.text !== undefined) {
    findings.error(
      list.place,
      "type_mismatch",
      `"items" must be a list or a map: write "\${ ${list.text} }"`,
    );
  }
  const own = readOwn(withItem(items?.known ?? {}));
  for (const [name, { cell }] of own.filter(([name]) => unit.vars.has(name))) {
    findings.warn(
      cell.node.keyPlace,
      "vars_collision",
      `"${name}" hides the value of vars.yml: rename one of them`,
    );
  }
  const inside = withVars(withItem(items?.known ?? {}), own);
  return {
    outside,
    inside,
    vars: new Map(own.map(([name, { cell }]) => [name, cell])),
    loop: items &&
      {
        items: items.cell,
        as,
        indexAs,
        when: readExpression(loop?.get("when"), { ...inside, without: IMPURE }),
      },
  };
}

function readOn(node: Node | undefined, setting: ExpressionContext): Task["on"] {
  if (node === undefined || node.value === "keeper") return node && "keeper";
  for (const item of node.items) {
    if (/^\$\{\s*incarnation\.name\s*\}$/.test(item.written)) {
      setting.findings.error(
        item.place,
        "on_incarnation_name",
        'The name of the incarnation is not a coven: omit "on" to run on all its hosts',
      );
    } else if (item.text?.includes("${") === false) {
      checkForm(item.text, COVEN, item, setting.findings);
    }
  }
  return readCell(node, setting);
}

function readAction(node: Node, kind: TaskKind, setting: ExpressionContext, level: Level): Action {
  const body = node.entries.get(kind) ?? node;
  switch (kind) {
    case "module":
      return readModuleAction(node, setting, level.unit);
    case "block":
      return {
        kind,
        tasks: readList(body, level),
        always: readList(node.get("always"), { ...level, followsFailure: true }),
      };
    case "include":
      return { kind: "block", tasks: readList(findIncluded(body, level), level) };
    case "apply":
      return readApply(body, overHosts(setting), level.unit);
    case "assert": {
      const message = body.get("message");
      const that =
        body.get("that")?.items.flatMap((each) => readExpression(each, overHosts(setting)) ?? []) ??
          [];
      return { kind, that, message: message && readCell(message, overHosts(setting)) };
    }
  }
}

function findIncluded(
  { text: name, place }: Node,
  { unit: { sources, includeFolders }, way }: Level,
): Node | undefined {
  if (name === undefined || name.includes("/")) return undefined;
  const paths = includeFolders.map((folder) => join(folder, name));
  const file = paths.find((path) => sources.files.has(path)) ?? paths[0] ?? name;
  if (!way.includes(file)) return sources.need(file, FILES.tasks, place);
  sources.findings.error(
    place,
    "include_cycle",
    `A file cannot include itself: ${[...new Set(way), file].join(" -> ")}`,
  );
  return undefined;
}

function readApply(node: Node, setting: ExpressionContext, { destinies }: TaskListContext): Action {
  const { findings } = setting;
  const name = node.get("destiny")?.text ?? "";
  const input = readCells(node.get("input"), setting);
  const destiny = destinies?.get(name);
  if (name !== "" && destinies?.has(name) === false) {
    findings.error(
      node.place,
      "destiny_unknown",
      `service.yml lists no destiny "${name}": ${suggest(name, destinies.keys())}`,
    );
  }
  for (const [key, field] of destiny?.input ?? []) {
    const cell = input.get(key);
    if (cell === undefined && field.isRequired) {
      findings.error(
        node.place,
        "missing_required_field",
        `Destiny "${name}" needs "${key}": add it under "input"`,
      );
    }
    if (cell?.kind !== "constant") continue;
    for (const { code, message } of violationsOf(field, cell.node.value, `$.${key}`)) {
      findings.error(cell.node.place, code, message);
    }
  }
  for (const [key, cell] of input) {
    if (destiny === undefined || destiny.input.has(key)) continue;
    findings.error(
      cell.node.keyPlace,
      "unknown_key",
      `Destiny "${name}" takes no "${key}": ${suggest(key, destiny.input.keys())}`,
    );
  }
  return { kind: "apply", name, destiny, input };
}
