// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The value types of templates, which mirror Go's types.
 *
 * An integer is a `bigint`. Any other number is a float64 and prints as in Go (a million as
 * `1e+06`). String lengths are in UTF-8 bytes.
 *
 * @module
 */

/** A value of a template. */
export type Value =
  | null
  | boolean
  | string
  | bigint
  | number
  | TypedInteger
  | readonly Value[]
  | ValueMap;

/** A map. Its keys are iterated in byte order. */
export interface ValueMap {
  readonly [key: string]: Value;
}

/** An integer of a type other than `int`, which some functions return and others refuse. */
export class TypedInteger {
  constructor(readonly type: "int64" | "uint8", readonly value: bigint) {}
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Encodes a string as UTF-8. */
export function bytesOf(text: string): Uint8Array {
  return encoder.encode(text);
}

/** Decodes UTF-8; invalid bytes become the replacement character. */
export function textOf(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Whether a value is a map. */
export function isMap(value: Value): value is ValueMap {
  return typeof value === "object" && value !== null && !Array.isArray(value) &&
    !(value instanceof TypedInteger);
}

/** Whether a value is a list. */
export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

/** The value of an integer of any type; `undefined` for other values. */
export function integerOf(value: Value): bigint | undefined {
  if (typeof value === "bigint") return value;
  return value instanceof TypedInteger ? value.value : undefined;
}

/** The keys of a map in iteration and print order. */
export function sortedKeys(map: ValueMap): string[] {
  return Object.keys(map).sort(compareStrings);
}

/** Compares strings in UTF-8 byte order, which equals code point order. */
export function compareStrings(left: string, right: string): number {
  const length = Math.min(left.length, right.length);
  for (let at = 0; at < length; at++) {
    if (left.charCodeAt(at) === right.charCodeAt(at)) continue;
    return (left.codePointAt(at) ?? 0) - (right.codePointAt(at) ?? 0);
  }
  return left.length - right.length;
}

const stringCollections = new WeakSet<object>();

/** Marks a list or a map as having the Go element type `string`, for {@linkcode typeName}. */
export function asStringCollection<T extends readonly string[] | Readonly<Record<string, string>>>(
  value: T,
): T {
  stringCollections.add(value);
  return value;
}

/** Whether a value counts as true: not empty, not zero, not null. */
export function isTrue(value: Value): boolean {
  if (isList(value)) return value.length > 0;
  if (isMap(value)) return Object.keys(value).length > 0;
  return value instanceof TypedInteger ? value.value !== 0n : Boolean(value) || Number.isNaN(value);
}

/** The name of a value's type, for messages and `%T`. */
export function typeName(value: Value): string {
  if (value === null) return "<nil>";
  if (value instanceof TypedInteger) return value.type;
  const element = typeof value === "object" && stringCollections.has(value)
    ? "string"
    : "interface {}";
  if (isList(value)) return `[]${element}`;
  switch (typeof value) {
    case "bigint":
      return "int";
    case "number":
      return "float64";
    case "boolean":
      return "bool";
    case "string":
      return "string";
    default:
      return `map[string]${element}`;
  }
}
