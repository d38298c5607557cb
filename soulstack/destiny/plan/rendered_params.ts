// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Renders the parameters of a task, and refuses the values that an agent would accept although they
 * cannot be meant: a path with an empty segment, and a mode that has lost its leading zero.
 *
 * @module
 */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import type { OctalLiteral } from "../document/octal_literals.ts";
import { renderCells } from "../expression/cell.ts";
import { EmptyValues } from "../expression/empty_values.ts";
import { type Scope, valueIn } from "../expression/scope.ts";
import type { Findings } from "../finding.ts";
import { ANSIBLE, ROLE } from "../modules/ansible_states.ts";
import { MODULE_STATES } from "../modules/catalogue.ts";
import { describeNumericMode, mayBeOctalMode, MODE_KEY } from "../modules/numeric_mode.ts";
import type { ModuleAction } from "../source/task.ts";
import { fieldOf, textsOf } from "../value.ts";

/** Ansible's modules and plug-ins do not declare their paths, so names and values must tell. */
const PATH_KEY = /(?:^|_)(?:paths?|dest|src|(?:ch)?dir|directory|folder|file|creates|removes)$/;
const TEXT_KEY = /(?:^|_)(?:content|line|block|regexp?|replace|value|body|stdin|cmd|job|params)$/;

/** A scalar in the parameters, with the nearest key and source node. */
interface Scalar {
  readonly key: string;
  readonly value: Value;
  readonly node: Node;
}

function scalarsOf(key: string, value: Value, node: Node): Scalar[] {
  if (isList(value)) {
    return value.flatMap((item, at) => scalarsOf(key, item, node.items[at] ?? node));
  }
  if (!isMap(value)) return [{ key, value, node }];
  return Object.entries(value).flatMap(([name, item]) =>
    scalarsOf(name, item, node.entries.get(name) ?? node)
  );
}

function isPath(module: string, given: ValueMap, param: string, { key, value }: Scalar): boolean {
  const [state, text] = [MODULE_STATES.get(module), String(value)];
  if (state === undefined || module === ANSIBLE) {
    return PATH_KEY.test(key) ? !text.includes("://") : /^~?\//.test(text) && !TEXT_KEY.test(key);
  }
  if (state.params[param]?.form?.isPath) return true;
  // The guard of a command may test for the empty value.
  const mayBePath = param === "args"
    ? !given["onlyif"] && !given["unless"]
    : param === "source" || param === "repo";
  return mayBePath && !state.isOpen && /^\/\S*$/.test(text);
}

function mayRemoveTree(module: string, given: ValueMap): boolean {
  return module === "core.directory.absent" || given["purge"] === true ||
    fieldOf(given["args"] ?? given, "state") === "absent" ||
    !MODULE_STATES.has(module) && module.endsWith(".absent");
}

/** Returns the place to correct, if a number is a mode that has lost its leading zero. */
function findWrongMode(
  { key, value, node }: Scalar,
  scope: Scope,
  literals: readonly OctalLiteral[],
): Node | undefined {
  if (typeof value === "string" || !MODE_KEY.test(key)) return undefined;
  if (node.written.match(/\b0\d+/g)?.some((text) => BigInt(text) === value)) return node;
  if (node.value === value) return undefined;
  const isIn = (values: Value = null) => textsOf(values).includes(String(value));
  const written = literals.filter((each) => each.node.value === value);
  if (written.length > 0) return written.find(({ losesZero }) => losesZero)?.node;
  // An inventory is YAML 1.1, so its numbers are those that Ansible would read.
  if (isIn(fieldOf(fieldOf(valueIn(scope, "soulprint"), "self"), "traits"))) return undefined;
  // Only in stored values can this number also stand for 0511.
  const isComputed = value === 0o777n &&
    !["input", "incarnation"].some((name) => isIn(valueIn(scope, name)));
  return mayBeOctalMode(key, value) && !isComputed ? node : undefined;
}

/** Returns the values of the parameters, and adds the refusals to `findings`. */
export function renderParams(
  { module, params, isUnlogged, octalLiterals }: ModuleAction,
  scope: Scope,
  findings: Findings,
): ValueMap {
  const emptyValues = new EmptyValues(scope.emptyValues);
  const given = renderCells(params, { ...scope, emptyValues });
  const allowsPrefix = !mayRemoveTree(module, given);
  for (const [param, cell] of params) {
    // The variables of a template are no paths, and can hold the facts of every host.
    if (param === "vars" && module !== ROLE) continue;
    for (const scalar of scalarsOf(param, given[param] ?? null, cell.node)) {
      const { key, value, node } = scalar;
      const wrong = [ANSIBLE, ROLE].includes(module) && findWrongMode(scalar, scope, octalLiterals);
      if (wrong) findings.error(wrong.place, "mode_not_a_string", describeNumericMode(key));
      if (typeof value !== "string" || node.value === value) continue;
      const shown = emptyValues.showEmptySegment(value, allowsPrefix);
      if (shown === undefined || !isPath(module, given, param, scalar)) continue;
      const path = isUnlogged || scope.secrets.areIn(value) ? "its path" : JSON.stringify(shown);
      findings.error(
        node.place,
        "path_segment_empty",
        `Parameter "${key}" would name another path, because an expression leaves a segment of ${path} empty: give it a value, or skip the task with "when"`,
      );
    }
  }
  return given;
}
