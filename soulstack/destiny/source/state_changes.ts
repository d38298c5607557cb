// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses a scenario's `state_changes` section, which lists the changes to the stored state of the
 * incarnation (service instance).
 *
 * @module
 */

import { isMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { checkShape, map, record, type Shape } from "../document/shape.ts";
import { type Cell, type Cells, readCell, readCells } from "../expression/cell.ts";
import {
  type Expression,
  type ExpressionContext,
  readExpression,
} from "../expression/expression.ts";
import type { Read } from "../expression/parse.ts";
import { type Findings, suggest } from "../finding.ts";
import type { Registers } from "./registers.ts";
import { STATE_CHANGES } from "./shapes.ts";
import { originOf, readBoundName, readTraced } from "./vars.ts";

/** An operation on one field. */
export interface FieldChange {
  readonly kind: "set" | "add" | "modify" | "remove";
  readonly node: Node;
  readonly field: string;
  readonly value?: Cell | undefined;
  readonly key?: Cell | undefined;
  readonly match?: Expression | undefined;
  readonly patch?: Cells;
  readonly onConflict?: string | undefined;
  readonly expect?: string | undefined;
}

/** A loop that runs its steps once for each item. */
export interface Foreach<Step> {
  readonly kind: "foreach";
  readonly items: Cell;
  readonly as: string;
  readonly steps: readonly Step[];
}

/** An operation on the state. */
export type StateChange = FieldChange | Foreach<StateChange>;

/** A state change, and whether it reads host results, the list of hosts or the state. */
export interface StateStep {
  readonly change: StateChange;
  readonly readsRegister: boolean;
  readonly readsMembers: boolean;
  readonly readsState: boolean;
}

/** Returns the top-level fields of the state that a change writes. */
export function fieldsOf(change: StateChange): string[] {
  return change.kind === "foreach" ? change.steps.flatMap(fieldsOf) : change.field.split(".", 1);
}

/** Finds the key of a map that selects one of `shapes`, validates the map, and returns the key. */
export function readVariant<Kind extends string>(
  node: Node,
  shapes: Record<Kind, Shape>,
  findings: Findings,
): Kind | undefined {
  const kinds = Object.keys(shapes) as Kind[];
  const kind = kinds.find((key) => node.entries.has(key));
  if (kind === undefined) {
    findings.error(node.place, "missing_required_field", `Add one of the keys ${kinds.join(", ")}`);
  } else checkShape(node, shapes[kind], "An operation", findings);
  return kind;
}

/** Reads `foreach`, `as` and `do`. */
export function readForeach<Step>(
  node: Node,
  setting: ExpressionContext,
  read: (node: Node, setting: ExpressionContext) => Step[],
): Foreach<Step> {
  const { cell, known } = readTraced(node.entries.get("foreach") ?? node, setting);
  const as = readBoundName(node.get("as"), setting.findings) ?? "item";
  const inner = { ...setting, names: { ...setting.names, [as]: known } };
  return {
    kind: "foreach",
    items: cell,
    as,
    steps: node.get("do")?.items.flatMap((each) => read(each, inner)) ?? [],
  };
}

/** Parses a `state_changes` section. */
export function readStateChanges(
  section: Node | undefined,
  setting: ExpressionContext,
  registers: Registers,
  schema: Node | undefined,
): StateStep[] {
  if (section === undefined) return [];
  const { findings } = setting;
  const stepsOf = (node: Node, read: (own: ExpressionContext) => StateChange[]): StateStep[] => {
    const reads: Read[] = [];
    const changes = read({ ...setting, reads });
    for (const each of reads) setting.reads?.push(each);
    const names = registers.namedBy(reads);
    for (const name of names.filter((name) => registers.own.keys?.get(name)?.isUnlogged)) {
      findings.error(
        node.place,
        "no_log_in_state",
        `"${name}" is the result of a task with "no_log" and cannot go into the state`,
      );
    }
    return changes.map((change) => ({
      change,
      readsRegister: names.length > 0,
      readsMembers: originOf(reads, setting.names).isOfMembers === true,
      readsState: reads.some(({ path }) => path[0] === "state"),
    }));
  };
  if (!isMap(section.value)) {
    return section.items.flatMap((node) => stepsOf(node, (own) => readChange(node, own, schema)));
  }
  checkShape(section, record({ sets: map("values by field") }), '"state_changes"', findings);
  findings.warn(
    section.keyPlace,
    "state_changes_deprecated",
    'A map is the older form: write a list of "{set: FIELD, value: …}"',
  );
  return [...section.get("sets")?.entries ?? []].flatMap(([field, node]) =>
    stepsOf(node, (own) => [{ kind: "set", node, field, value: readCell(node, own) }])
  );
}

function readChange(
  node: Node,
  setting: ExpressionContext,
  schema: Node | undefined,
): StateChange[] {
  const { findings } = setting;
  const kind = readVariant(node, STATE_CHANGES, findings);
  if (kind === undefined) return [];
  if (kind === "foreach") {
    return [readForeach(node, setting, (each, inner) => readChange(each, inner, schema))];
  }
  const field = node.get(kind)?.text ?? "";
  const [top = ""] = field.split(".");
  const declared = schema?.get("properties")?.entries;
  if (declared?.has(top) === false) {
    findings.warn(
      node.place,
      "state_field_unknown",
      `state_schema has no "${top}": ${suggest(top, declared.keys())}`,
    );
  }
  const [value, key, match] = ["value", "key", "match"].map((name) => node.entries.get(name));
  if (match === undefined && (kind === "modify" || kind === "remove")) {
    findings.warn(
      node.place,
      "state_match_missing",
      `Without "match" this affects all entries of "${field}": write "match: true" if that is intended`,
    );
  }
  if (match !== undefined && key !== undefined) {
    findings.error(
      match.keyPlace,
      "unknown_key",
      'In a map, "key" alone identifies an existing entry: remove "match"',
    );
  }
  const seeing = (...names: string[]) => ({
    ...setting,
    names: { ...setting.names, ...Object.fromEntries(names.map((name) => [name, {}])) },
  });
  return [{
    kind,
    node,
    field,
    key: key && readCell(key, setting),
    value: value && readCell(value, key ? seeing("key") : setting),
    match: readExpression(match, seeing("elem", "key", "value")),
    patch: readCells(node.get("patch"), seeing("elem", "key", "value")),
    onConflict: node.get("on_conflict")?.text,
    expect: node.get("expect")?.text,
  }];
}
