// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Merges the changes that an operator gives into the input that an incarnation (service instance)
 * has, as a JSON merge patch does (RFC 7396): objects are merged, `null` resets a field, and a list
 * is replaced. Unlike there, the items of a list keep the secrets that they leave out.
 *
 * @module
 */

import { REDACTED } from "../../../lib/base/redact.ts";
import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { SourceError, type SourcePosition } from "../finding.ts";
import { fieldOf, mapOf, showValue, textsOf } from "../value.ts";
import type { Contract, Field } from "./field.ts";

/** The fields that identify an item of a list. */
const ITEM_KEYS = ["name", "id"];

type Schema = Field | undefined;

/** Returns the field of a key of an object. */
export function schemaAt(schema: Schema, key: string): Field | undefined {
  const other = schema?.additional;
  return schema?.properties.get(key) ?? (typeof other === "object" ? other : undefined);
}

/**
 * Returns the input with the changes. `REDACTED` in place of a value keeps it. A field that was
 * reset stays in the result as `null`, so that it is not filled from the state again. An object
 * without a value starts from its default.
 *
 * @throws SourceError if a value is to be kept that is not known.
 */
export function mergeInput(
  { input, place }: { readonly input: Contract; readonly place: SourcePosition },
  current: ValueMap,
  changes: ValueMap,
): ValueMap {
  const merged = {
    ...current,
    ...mapValues(changes, (value, key) => merge(input.get(key), fieldOf(current, key), value)),
  };
  const masked = Object.entries(merged).flatMap(([name, value]) =>
    listMasks(input.get(name), value, `$.${name}`, Object.hasOwn(changes, name))
  );
  const findings = masked.map((inputPath) => ({
    ...place,
    inputPath,
    severity: "error" as const,
    code: "missing_required_field",
    message: `${inputPath} has no stored value that can be kept: give it again, or reset it`,
  }));
  if (findings.length > 0) throw new SourceError(findings);
  return merged;
}

function merge(schema: Schema, earlier: Value | undefined, change: Value): Value {
  if (!isMap(change)) return fillIn(schema, earlier, change, (field) => field.isSecret);
  const before = mapOf(earlier ?? schema?.default);
  const merged = mapValues(
    change,
    (value, key) => merge(schemaAt(schema, key), fieldOf(before, key), value),
  );
  // The reset of a mistyped key stays, for the validation to refuse.
  const isUnknown = (key: string) =>
    schema?.additional === false && !schema.properties.has(key) && !Object.hasOwn(before, key);
  return Object.fromEntries(
    Object.entries({ ...before, ...merged }).filter(([key]) =>
      fieldOf(change, key) !== null || isUnknown(key)
    ),
  );
}

/** Returns `value`, with the declared fields that it leaves out and `keeps` selects from `earlier`. */
export function fillIn(
  schema: Schema,
  earlier: Value | undefined,
  value: Value,
  keeps: (field: Field) => boolean,
): Value {
  if (value === REDACTED) return earlier ?? value;
  if (isList(value)) {
    const origins = matchItems(earlier !== undefined && isList(earlier) ? earlier : [], value);
    return value.map((item, index) => fillIn(schema?.items, origins[index], item, keeps));
  }
  if (!isMap(value)) return value;
  const kept = Object.entries(mapOf(earlier)).filter(([key]) => {
    const field = schema?.properties.get(key);
    return field !== undefined && keeps(field);
  });
  const given = mapValues(
    value,
    (item, key) => fillIn(schemaAt(schema, key), fieldOf(earlier, key), item, keeps),
  );
  return Object.fromEntries(
    Object.entries({ ...Object.fromEntries(kept), ...given }).filter(([key, item]) =>
      item !== null || !schema?.properties.has(key)
    ),
  );
}

/** Finds the earlier version of each item. A doubtful item gets none, and so no other's secret. */
function matchItems(earlier: readonly Value[], items: readonly Value[]): (Value | undefined)[] {
  const byKey = Map.groupBy(earlier.keys(), (index) => keyOf(earlier[index]));
  const origins = items.map((item, index) => {
    if (typeof item !== "object" && item !== REDACTED) return undefined;
    const key = keyOf(item);
    const candidates = byKey.get(key) ?? [];
    if (key !== undefined && candidates.length === 1) return candidates[0];
    const same = candidates.filter((at) => agrees(earlier[at], item));
    if (same.length === 1) return same[0];
    const haveStayed = same.includes(index) &&
      same.every((at) => showValue(items[at] ?? null) === showValue(item));
    return haveStayed ? index : undefined;
  });
  const unmatched = [...items.keys()].filter((index) => origins[index] === undefined);
  const unclaimed = new Set(earlier.keys()).difference(new Set(origins));
  const [index = -1] = unmatched;
  const item = items[index] ?? null;
  // One item without a key was edited in its place, and asks to keep a value.
  const isEdit = unmatched.length === 1 && unclaimed.size === 1 && unclaimed.has(index) &&
    keyOf(item) === undefined && listMasks(undefined, item, "", true).length > 0;
  if (isEdit) origins[index] = index;
  return origins.map((at) => at === undefined ? undefined : earlier[at]);
}

/** Returns what identifies an item of a list, if anything does. */
export function keyOf(item: Value | undefined): string | undefined {
  const [value = REDACTED] = ITEM_KEYS.flatMap((key) => fieldOf(item, key) ?? []);
  return value === REDACTED ? undefined : showValue(value);
}

/** Whether all that `value` says is also true of `earlier`. */
function agrees(earlier: Value | undefined, value: Value): boolean {
  if (value === REDACTED || value === null) return true;
  if (isMap(value)) {
    return Object.entries(value).every(([key, item]) => agrees(fieldOf(earlier, key), item));
  }
  if (!isList(value)) return value === earlier;
  return earlier !== undefined && isList(earlier) && earlier.length === value.length &&
    value.every((item, index) => agrees(earlier[index], item));
}

/** Lists the paths of the masks that stand for a value. Other text may contain the word. */
function listMasks(schema: Schema, value: Value, path: string, isGiven: boolean): string[] {
  if (schema?.isSecret) return textsOf(value).some((text) => text.includes(REDACTED)) ? [path] : [];
  if (isList(value)) {
    return value.flatMap((item, index) =>
      listMasks(schema?.items, item, `${path}[${index}]`, isGiven)
    );
  }
  if (!isMap(value)) return isGiven && value === REDACTED ? [path] : [];
  return Object.entries(value).flatMap(([key, item]) =>
    listMasks(schemaAt(schema, key), item, `${path}.${key}`, isGiven)
  );
}

export function mapValues(map: ValueMap, change: (value: Value, key: string) => Value): ValueMap {
  return Object.fromEntries(Object.entries(map).map(([key, value]) => [key, change(value, key)]));
}
