// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Helpers for the values that expressions and templates work with. Integers are `bigint`.
 *
 * Map keys come from users, so maps are read with `fieldOf` and built by spreading or from entries.
 * This makes `constructor` and `__proto__` ordinary keys.
 *
 * @module
 */

import {
  isList,
  isMap,
  sortedKeys,
  type Value,
  type ValueMap,
} from "../../lib/lang/template/values.ts";

/** A JSON value, for storage and transmission. */
export type Json = null | boolean | string | number | Json[] | { [key: string]: Json };

/** Returns the value of a key, or `undefined` if the key is missing or `value` is not a map. */
export function fieldOf(value: Value | undefined, key: string): Value | undefined {
  return value !== undefined && isMap(value) && Object.hasOwn(value, key) ? value[key] : undefined;
}

/** Returns `value` if it is a map, otherwise an empty map. */
export function mapOf(value: Value | undefined): ValueMap {
  return value !== undefined && isMap(value) ? value : {};
}

/** Returns the type of a value, using the type names of input schemas. */
export function typeOf(value: Value): string {
  if (value === null) return "null";
  if (isList(value)) return "array";
  return typeof value === "bigint" ? "integer" : typeof value;
}

/** Applies `change` to every scalar, keeping the structure of lists and maps. */
export function mapScalars(value: Value, change: (scalar: Value) => Value): Value {
  if (isList(value)) return value.map((item) => mapScalars(item, change));
  if (!isMap(value)) return change(value);
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, mapScalars(item, change)]),
  );
}

/** Returns all strings and numbers in a value, as strings. */
export function textsOf(value: Value): string[] {
  if (value === null || typeof value === "boolean") return [];
  return typeof value === "object" ? Object.values(value).flatMap(textsOf) : [String(value)];
}

/** Converts JSON to a value. Whole numbers become integers, since JSON treats 5 and 5.0 alike. */
export function fromJson(json: Json): Value {
  return mapScalars(json, (each) => Number.isSafeInteger(each) ? BigInt(Number(each)) : each);
}

/** Converts a value to JSON. Lossless if {@linkcode fitsJson} is true for the value. */
export function toJson(value: Value): Json {
  return mapScalars(value, (each) => typeof each === "bigint" ? Number(each) : each) as Json;
}

/** Whether all numbers of a value are finite, and the whole ones within 2^53. */
export function fitsJson(value: Value): boolean {
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value));
  if (typeof value === "number") return Number.isFinite(value);
  return value === null || typeof value !== "object" || Object.values(value).every(fitsJson);
}

/** Formats a value on one line. Equal values give equal strings. */
export function showValue(value: Value): string {
  if (isList(value)) return `[${value.map(showValue).join(", ")}]`;
  if (!isMap(value)) return typeof value === "string" ? JSON.stringify(value) : String(value);
  const pairs = sortedKeys(value).map((key) =>
    `${showValue(key)}: ${showValue(value[key] ?? null)}`
  );
  return `{${pairs.join(", ")}}`;
}

/** Whether a list contains a value, ignoring the order of map keys. */
export function isAmong(value: Value, list: readonly Value[]): boolean {
  return list.map(showValue).includes(showValue(value));
}

/** Merges maps recursively. For any other type, the later value replaces the earlier. */
export function mergeDeeply(earlier: ValueMap, later: ValueMap): ValueMap {
  const merged = Object.entries(later).map(([key, value]) =>
    [key, isMap(value) ? mergeDeeply(mapOf(fieldOf(earlier, key)), value) : value] as const
  );
  return { ...earlier, ...Object.fromEntries(merged) };
}
