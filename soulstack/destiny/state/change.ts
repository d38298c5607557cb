// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies a scenario's `state_changes` to the stored state, each change to the result of the
 * previous one.
 *
 * @module
 */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { type Cell, renderCell, renderItems } from "../expression/cell.ts";
import { evaluateCondition } from "../expression/expression.ts";
import { extend, type Scope } from "../expression/scope.ts";
import { type SourceError, sourceError } from "../finding.ts";
import type { FieldChange, StateChange } from "../source/state_changes.ts";
import { fieldOf, showValue, typeOf } from "../value.ts";
import { createIterationLimit, findAt, storable, withValueAt } from "./paths.ts";

/**
 * Applies changes to a state and returns the new state.
 *
 * @throws SourceError for the first change that fails.
 */
export function changeState(
  before: ValueMap,
  changes: readonly StateChange[],
  outer: Scope,
  turn = createIterationLimit(),
): ValueMap {
  return changes.reduce((state, change) => {
    const scope = extend(outer, { state });
    if (change.kind === "foreach") {
      return renderItems(change.items, scope).reduce((sofar, [, item]) => {
        turn(change.items.node.place);
        return changeState(sofar, change.steps, extend(scope, { [change.as]: item }), turn);
      }, state);
    }
    const path = change.field.split(".");
    const current = findAt(state, path) ?? undefined;
    const next = change.kind === "set"
      ? render(change.value, scope)
      : change.kind === "add"
      ? add(current, change, scope)
      : edit(current, change, scope);
    return next === undefined ? state : withValueAt(state, path, next, change.node.place);
  }, before);
}

function render(cell: Cell | undefined, scope: Scope): Value {
  return cell === undefined ? null : storable(renderCell(cell, scope), cell.node.place);
}

function mismatch({ node, field }: FieldChange, current: Value, wanted: string): SourceError {
  return sourceError(
    node.place,
    "type_mismatch",
    `state.${field} is of type ${typeOf(current)}: this operation needs ${wanted}`,
  );
}

function add(current: Value | undefined, change: FieldChange, scope: Scope): Value {
  const { node, field, match, onConflict } = change;
  const replaces = () => {
    if (onConflict !== "error") return onConflict === "replace";
    throw sourceError(
      node.place,
      "state_conflict",
      `state.${field} has this entry already, and "on_conflict" is "error"`,
    );
  };
  if (change.key !== undefined) {
    const [map, key] = [current ?? {}, render(change.key, scope)];
    if (!isMap(map)) throw mismatch(change, map, 'an object, or no "key"');
    if (typeof key === "object") {
      throw sourceError(
        change.key.node.place,
        "type_mismatch",
        `A key must be a string, not ${typeOf(key)}`,
      );
    }
    if (fieldOf(map, String(key)) !== undefined && !replaces()) return map;
    return { ...map, [String(key)]: render(change.value, extend(scope, { key })) };
  }
  const [list, value] = [current ?? [], render(change.value, scope)];
  if (!isList(list)) throw mismatch(change, list, 'an array, or a "key"');
  const text = showValue(value);
  const at = list.findIndex((elem) =>
    match ? evaluateCondition(match, extend(scope, { elem, value })) : showValue(elem) === text
  );
  if (at < 0) return [...list, value];
  return replaces() ? list.with(at, value) : list;
}

function edit(current: Value | undefined, change: FieldChange, outer: Scope): Value | undefined {
  const { node, field, expect, kind, patch = [] } = change;
  const all = current ?? [];
  if (!isList(all) && !isMap(all)) throw mismatch(change, all, "an array or an object");
  let count = 0;
  const entries = Object.entries(all).flatMap(([key, value]): [string, Value][] => {
    const scope = extend(outer, { elem: value, value, key: isList(all) ? BigInt(key) : key });
    if (!evaluateCondition(change.match, scope)) return [[key, value]];
    count++;
    if (kind === "remove") return [];
    return [[
      key,
      [...patch].reduce<Value>(
        (sofar, [path, cell]) =>
          withValueAt(sofar, path.split("."), render(cell, scope), cell.node.keyPlace),
        value,
      ),
    ]];
  });
  if (expect === "one" && count !== 1 || expect === "at_most_one" && count > 1) {
    throw sourceError(
      node.place,
      "state_expect_failed",
      `${count} entries of state.${field} match, and "expect" is "${expect}"`,
    );
  }
  if (current === undefined) return undefined;
  return isList(all) ? entries.map(([, value]) => value) : Object.fromEntries(entries);
}
