// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Merges a decoded patch into a decoded document, by the rules of Talos:
 *
 * - scalars replace; the zero value does so only where absence differs from it;
 * - types with fields and mappings merge, lists are appended, unless the field table says that a
 *   value is replaced or that items with an equal key are merged;
 * - booleans that are not pointers follow the patch even when it leaves them out, as soon as it
 *   mentions their parent (a quirk of Talos that results depend on).
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Fields } from "../schema/decode.ts";
import { orderAny } from "../schema/encode.ts";
import { isZeroScalar } from "../schema/scalars.ts";
import type {
  ConfigType,
  ListMerge,
  ScalarName,
  StructField,
  StructType,
} from "../schema/schema.ts";
import { mergeUrls } from "./url_merge.ts";
import { fieldsWithUnknown } from "../schema/unknown_fields.ts";

/** Merges two struct values without modifying either. */
export function mergeStruct(type: StructType, left: Fields, right: Fields): Fields {
  const merged: Fields = { ...left };
  for (const field of fieldsWithUnknown(type, right)) {
    const value = mergeField(field, left[field.name], right[field.name]);
    if (value === undefined) delete merged[field.name];
    else merged[field.name] = value;
  }
  return merged;
}

function mergeField(field: StructField, left: unknown, right: unknown): unknown {
  const { type } = field;
  if (right === undefined) return followsAbsence(type) ? mergeAbsent(type, left) : left;
  if (field.isReplaced) {
    const isZero = type.form === "struct" && Object.keys(right as Fields).length === 0;
    return isZero ? left ?? right : right;
  }
  // Patch items with the same key also merge with each other, even if the base has no list.
  const hasKeys = type.form === "list" && type.merge !== undefined;
  return left === undefined && !hasKeys ? right : mergeValue(type, left ?? [], right);
}

function mergeValue(type: ConfigType, left: unknown, right: unknown): unknown {
  switch (type.form) {
    case "struct":
      return mergeStruct(type.struct, left as Fields, right as Fields);
    case "list":
      return mergeLists(type, left as unknown[], right as unknown[]);
    case "map":
      return mergeMaps(type.value, toMap(left), toMap(right));
    case "enum":
      return right;
    case "scalar":
      return mergeScalars(type.scalar, left, right);
  }
}

function mergeScalars(scalar: ScalarName, left: unknown, right: unknown): unknown {
  if (scalar === "any") return mergeAny(left, right, "");
  return scalar === "url" ? mergeUrls(left as string, right as string) : right;
}

function mergeLists(
  type: ConfigType & { readonly form: "list" },
  left: readonly unknown[],
  right: readonly unknown[],
): unknown[] {
  const { merge } = type;
  if (merge === undefined || type.item.form !== "struct") return [...left, ...right];
  const { struct } = type.item;
  const merged = [...left] as Fields[];
  for (const item of right as readonly (Fields | null)[]) {
    // A null item has no key and is ignored.
    if (item === null) continue;
    // Only an item of the base list can be replaced, not one that this patch added.
    const at = findEqual(merge.isReplacing ? left as readonly Fields[] : merged, item, merge);
    const existing = merged[at] ?? undefined;
    if (existing === undefined) merged.push(item);
    else merged[at] = merge.isReplacing ? item : mergeStruct(struct, existing, item);
  }
  return merged;
}

function findEqual(list: readonly Fields[], item: Fields, { keys, isReplacing }: ListMerge) {
  // A single key is always used. Of several keys, the first one that the item has is used.
  const key = keys.length === 1 ? keys[0] : keys.find((name) => item[name] !== undefined);
  if (key === undefined) return -1;
  const wanted = canonical(item[key]);
  const isEqual = (other: Fields) => canonical(other?.[key]) === wanted;
  // When replacing, the last matching item is the one that is replaced.
  return isReplacing ? list.findLastIndex(isEqual) : list.findIndex(isEqual);
}

/** Serializes a value so that equal values give equal strings, regardless of field order. */
function canonical(value: unknown): string {
  return JSON.stringify(orderAny(value), (_, item) => item instanceof Map ? [...item] : item) ?? "";
}

function toMap(value: unknown): Map<string, unknown> {
  return value instanceof Map ? value : new Map(Object.entries(value as Fields));
}

function mergeMaps(
  type: ConfigType,
  left: ReadonlyMap<string, unknown>,
  right: ReadonlyMap<string, unknown>,
): Map<string, unknown> {
  const merged = new Map(left);
  for (const [key, value] of right) {
    const old = merged.get(key);
    if (old === undefined || old === null) merged.set(key, value);
    else if (type.form === "scalar" && type.scalar === "any") {
      merged.set(key, mergeAny(old, value, key));
    } else if (value !== null) {
      const isZero = type.form === "scalar" && type.scalar !== "arg" && type.scalar !== "bool" &&
        !type.isPointer &&
        isZeroScalar(type.scalar, value);
      if (!isZero) merged.set(key, mergeValue(type, old, value));
    }
  }
  return merged;
}

function mergeAny(left: unknown, right: unknown, key: string): unknown {
  if (right === null || right === undefined) return left;
  if (left === null || left === undefined) return right;
  const [old, young] = [formOf(left), formOf(right)];
  if (old !== young) {
    throw new CodedError(
      "invalidArgument",
      `merge type mismatch at key "${key}": left is ${old}, right is ${young}`,
    );
  }
  if (old === "list") return [...left as unknown[], ...right as unknown[]];
  if (old === "mapping") {
    const any: ConfigType = { form: "scalar", scalar: "any", isPointer: false };
    return mergeMaps(any, toMap(left), toMap(right));
  }
  return right === "" || right === 0 || right === 0n ? left : right;
}

function formOf(value: unknown): string {
  if (Array.isArray(value)) return "list";
  if (value instanceof Map) return "mapping";
  if (typeof value === "number") return Number.isInteger(value) ? "integer" : "number";
  if (typeof value === "bigint") return "integer";
  return typeof value === "object" ? "mapping" : typeof value;
}

/** Whether omitting a field in a patch can change it: true if it has plain booleans. */
function followsAbsence(type: ConfigType): boolean {
  if (type.form === "scalar") return !type.isPointer && type.scalar === "bool";
  return type.form === "struct" && !type.isPointer && structFollowsAbsence(type.struct);
}

const following = new WeakMap<StructType, boolean>();

/** Whether a patch that mentions a struct resets the booleans that it omits. */
export function structFollowsAbsence(type: StructType): boolean {
  let result = following.get(type);
  if (result === undefined) {
    following.set(type, false);
    result = [...type.fields.values()].some((field) => followsAbsence(field.type));
    following.set(type, result);
  }
  return result;
}

function mergeAbsent(type: ConfigType, left: unknown): unknown {
  if (type.form !== "struct" || left === undefined) return undefined;
  return mergeStruct(type.struct, left as Fields, {});
}
