// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks which values of a state came from a `vault:` reference in the input. The state keeps the
 * value that the hosts were given, and `converge` reads the reference again.
 *
 * A change of the state is evaluated a second time with each reference in place of its value, so a
 * value that merely equals a secret, or that looks like a reference, never becomes one.
 *
 * @module
 */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { SourceError } from "../finding.ts";
import type { Contract, Field } from "./field.ts";
import { schemaAt } from "./merge.ts";
import { VAULT_PREFIX } from "../secrets.ts";
import { fieldOf, mapOf, showValue } from "../value.ts";

type Path = readonly (string | number)[];

/** The origin of one value. */
export interface Reference {
  /** The keys and list indexes that lead to the value. */
  readonly path: Path;
  /** With its prefix `vault:`. */
  readonly reference: string;
}

/** A state or an input, with the origins of its values. */
export interface Traced {
  readonly value: ValueMap;
  readonly references: readonly Reference[];
  /** The parts of a state that come from secrets in any way. */
  readonly secretPaths?: readonly (readonly string[])[] | undefined;
}

export function isReference(value: Value | undefined): value is string {
  return typeof value === "string" && value.startsWith(VAULT_PREFIX);
}

function childOf(value: Value | undefined, key: string | number): Value | undefined {
  if (typeof key === "string") return fieldOf(value, key);
  return value !== undefined && isList(value) ? value[key] : undefined;
}

function valueAt(root: Value | undefined, path: Path): Value | undefined {
  return path.reduce(childOf, root);
}

function childrenOf(value: Value): [string | number, Value][] {
  return isList(value) ? [...value.entries()] : isMap(value) ? Object.entries(value) : [];
}

function isSame(a: Value | undefined, b: Value | undefined): boolean {
  return a !== undefined && b !== undefined && showValue(a) === showValue(b);
}

function replaceAt(root: Value, [key, ...rest]: Path, value: Value): Value {
  if (key === undefined) return value;
  const child = childOf(root, key);
  if (child === undefined) return root;
  const next = replaceAt(child, rest, value);
  return isList(root) ? root.with(Number(key), next) : { ...mapOf(root), [key]: next };
}

/** Replaces each value that has a reference with the result of `read`. */
export function replaceReferenced(
  { value, references }: Traced,
  read: (reference: string) => Value,
): ValueMap {
  return mapOf(
    references.reduce<Value>((all, each) => replaceAt(all, each.path, read(each.reference)), value),
  );
}

/** Returns the value with the references in place of their secrets. */
export function withReferences(traced: Traced): ValueMap {
  return replaceReferenced(traced, (reference) => reference);
}

function fieldAt(contract: Contract, [name, ...rest]: Path): Field | undefined {
  return rest.reduce<Field | undefined>(
    (field, key) => typeof key === "number" ? field?.items : schemaAt(field, key),
    contract.get(String(name)),
  );
}

/** Returns a state as the source of an input. Only a declared field resolves a reference. */
export function asInput(contract: Contract, { value, references }: Traced): ValueMap {
  const declared = references.filter(({ path }) => fieldAt(contract, path) !== undefined);
  return withReferences({ value, references: declared });
}

/** Whether the state has a reference in the input's field at `place`, such as `$.users[1].word`. */
export function hasReference(
  references: readonly Reference[],
  place: string,
  text: string,
): boolean {
  return references.some(({ path, reference }) =>
    reference === text && place.replace(/\[\d+\]/g, "[]") ===
      `$${path.map((key) => typeof key === "number" ? "[]" : `.${key}`).join("")}`
  );
}

/** Finds the references in the input that was `given`, or in its defaults, that led to `value`. */
export function traceInput(contract: Contract, given: ValueMap, value: ValueMap): Traced {
  const visit = (part: Value, written: Value | undefined, path: Path): Reference[] => {
    const field = fieldAt(contract, path);
    if (field === undefined) return [];
    const source = (written === "" ? null : written) ?? field.default;
    if (isReference(source)) return [{ path, reference: source }];
    return childrenOf(part).flatMap(([key, item]) =>
      visit(item, childOf(source, key), [...path, key])
    );
  };
  const references = Object.entries(value).flatMap(([name, part]) =>
    visit(part, fieldOf(given, name), [name])
  );
  return { value, references };
}

/** Gives the references that an input has just resolved their new values in a state too. */
export function refreshFrom(input: Traced, state: Traced): Traced {
  const values = new Map(
    input.references.map(({ path, reference }) => [reference, valueAt(input.value, path)]),
  );
  const references = state.references.filter(({ reference }) => values.has(reference));
  const value = replaceReferenced({ ...state, references }, (each) => values.get(each) ?? null);
  return { ...state, value };
}

/**
 * Returns the references of the state `after` a change. `change` repeats it on the given state and
 * input. If it cannot work on references, the values that it has left alone keep theirs.
 */
export function traceChange(
  before: Traced,
  after: ValueMap,
  change: (state: ValueMap, input: ValueMap) => ValueMap,
  input: Traced = { value: {}, references: [] },
): Traced {
  const sources = Map.groupBy(
    [before, input].flatMap(({ value, references }) =>
      references.map(({ path, reference }) => ({ reference, secret: valueAt(value, path) }))
    ),
    ({ reference }) => reference,
  );
  if (sources.size === 0) return { value: after, references: [] };
  let marked: ValueMap = {};
  try {
    marked = change(withReferences(before), withReferences(input));
  } catch (error) {
    if (!(error instanceof SourceError)) throw error;
  }
  const visit = (part: Value, path: Path): Reference[] => {
    if (!isReference(part)) {
      return childrenOf(part).flatMap(([key, item]) => visit(item, [...path, key]));
    }
    const isCopy = sources.get(part)?.some(({ secret }) => isSame(secret, valueAt(after, path)));
    return isCopy ? [{ path, reference: part }] : [];
  };
  const untouched = before.references.filter(({ path }) =>
    isSame(valueAt(before.value, path), valueAt(after, path)) &&
    !isSame(valueAt(marked, path), valueAt(after, path))
  );
  const byPath = new Map(
    [...untouched, ...visit(marked, [])].map((each) => [JSON.stringify(each.path), each]),
  );
  return { value: after, references: [...byPath.values()] };
}
