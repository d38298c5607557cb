// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes decoded configuration values according to the schema: fields in schema order, map keys
 * sorted, and empty values omitted where the schema says so.
 *
 * @module
 */

import type { Fields } from "./decode.ts";
import { isZeroScalar, printScalar, type ScalarValue, zeroScalar } from "./scalars.ts";
import type { ConfigType, StructField, StructType } from "./schema.ts";
import { NodeText, sortedMap, writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import { fieldsWithUnknown, isUnknownField } from "./unknown_fields.ts";

/** Prints one document. */
export function encodeDocument(type: StructType, value: Fields): string {
  return writeYaml(orderStruct(type, value));
}

/** Orders the fields of a struct for output, recursively. */
export function orderStruct(type: StructType, value: Fields): YamlValue {
  const ordered: Record<string, YamlValue> = {};
  for (const field of fieldsWithUnknown(type, value)) {
    const item = value[field.name];
    if (field.isOmittedWhen !== "never" && isEmptyField(field, item)) continue;
    ordered[field.name] = orderValue(field.type, item);
  }
  const [first = null, ...others] = type.shortForm === "printed" ? Object.values(ordered) : [];
  return first !== null && others.length === 0 ? first : ordered;
}

/** Whether a value is empty, and so is omitted if the schema allows that. */
export function isEmpty(type: ConfigType, value: unknown): boolean {
  if (value === undefined || value === null) return true;
  switch (type.form) {
    case "scalar":
      return !type.isPointer && isZeroScalar(type.scalar, value);
    case "enum":
      return !type.isPointer && value === type.names[0];
    case "list":
      return Array.isArray(value) && value.length === 0;
    case "map":
      return sizeOf(value) === 0;
    case "struct":
      return !type.isPointer && isEmptyStruct(type.struct, value as Fields);
  }
}

/** Whether the value of a field counts as absent. */
export function isEmptyField({ type, isOmittedWhen }: StructField, value: unknown): boolean {
  return isOmittedWhen === "absent" ? value === undefined || value === null : isEmpty(type, value);
}

function isEmptyStruct(type: StructType, value: Fields): boolean {
  // Without a provider and keys, the other encryption settings have no effect.
  if (type.name === "EncryptionSpec") {
    const { provider = "none", keys } = value;
    const hasUnknown = Object.keys(value).some((key) => isUnknownField(type, key));
    return !hasUnknown && provider === "none" && (!Array.isArray(keys) || keys.length === 0);
  }
  for (const field of fieldsWithUnknown(type, value)) {
    if (!isEmptyField(field, value[field.name])) return false;
  }
  return true;
}

function sizeOf(value: unknown): number {
  return value instanceof Map ? value.size : Object.keys(value as Fields).length;
}

/** Converts a value to the form in which it is printed. */
export function orderValue(type: ConfigType, value: unknown): YamlValue {
  switch (type.form) {
    case "scalar":
      return orderScalar(type, value);
    case "enum":
      return value === undefined ? type.isPointer ? null : type.names[0] ?? "" : value as string;
    case "list":
      return Array.isArray(value) ? value.map((item) => orderValue(type.item, item)) : [];
    case "map":
      return sortedMap(entriesOf(value).map(([key, item]) => [key, orderValue(type.value, item)]));
    case "struct":
      if (value === undefined || value === null) {
        return type.isPointer ? null : orderStruct(type.struct, {});
      }
      return orderStruct(type.struct, value as Fields);
  }
}

function orderScalar(type: ConfigType & { form: "scalar" }, value: unknown): YamlValue {
  if (type.scalar === "any") return orderAny(value);
  if (Array.isArray(value)) return value.map((item) => new NodeText(String(item)));
  if (value === undefined || value === null) {
    return type.isPointer ? null : printScalar(type.scalar, zeroScalar(type.scalar));
  }
  return printScalar(type.scalar, value as ScalarValue);
}

/** Orders a free-form value for output by sorting its map keys. */
export function orderAny(value: unknown): YamlValue {
  if (Array.isArray(value)) return value.map(orderAny);
  if (value instanceof Map || isPlainObject(value)) {
    return sortedMap(entriesOf(value).map(([key, item]) => [key, orderAny(item)]));
  }
  return (value ?? null) as YamlValue;
}

function isPlainObject(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || prototype === Object.prototype;
}

function entriesOf(value: unknown): [string, unknown][] {
  if (value instanceof Map) return [...value as Map<string, unknown>];
  return value === undefined || value === null ? [] : Object.entries(value);
}
