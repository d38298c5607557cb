// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decodes a YAML node according to the Talos configuration schema (the field tables).
 *
 * A struct becomes an object with only its non-zero fields, a map becomes a `Map`, and a list an
 * array. Errors are collected, not thrown.
 *
 * @module
 */

import { isZeroScalar, readScalar, REDACTED_VALUE, zeroScalar } from "./scalars.ts";
import type { ConfigType, StructField, StructType } from "./schema.ts";
import type { StepBudget, YamlNode } from "../../../lib/lang/yaml/node.ts";
import { isNull } from "../../../lib/lang/yaml/resolve.ts";
import { showKeyOf } from "../../../lib/lang/yaml/shown.ts";
import { RawScalar, sortedMap, writeString, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import { copyNode } from "../../../lib/lang/yaml/copy.ts";
import { isUnknownField } from "./unknown_fields.ts";

/** A decoded struct. */
export type Fields = { [name: string]: unknown };

/** A problem found while decoding. */
export interface DecodeProblem {
  /** `keptKey`: an unknown key whose value was copied. */
  readonly kind: "unknownKey" | "keptKey" | "wrongType" | "tooNew";
  /** Path of the field, such as `machine.network.interfaces[0].mtu`. */
  readonly path: string;
  readonly offset: number;
  readonly message: string;
  /** For an unknown key, the valid keys at that position. */
  readonly known?: Iterable<string>;
}

/** The result of {@linkcode decodeStruct}. */
export interface Decoded {
  readonly value: Fields;
  readonly problems: readonly DecodeProblem[];
  /** The unknown keys with their values, nested as in the input, or `undefined`. */
  readonly unknown: YamlValue | undefined;
}

/** The Talos that must accept a value. */
export interface DecodeOptions {
  /** The target Talos minor version. Fields from later versions are reported as problems. */
  readonly minor?: number;
  /** Copies the fields that a Talos newer than the tables may have. */
  readonly keepsUnknown?: boolean;
}

interface Context extends Required<DecodeOptions> {
  readonly problems: DecodeProblem[];
  readonly budget: StepBudget;
}

/** The unknown keys below a value, nested as in the input; `undefined` if there are none. */
type UnknownTree = YamlValue | undefined;

/** Decodes a node as a struct. */
export function decodeStruct(
  type: StructType,
  node: YamlNode,
  budget: StepBudget,
  { minor = Infinity, keepsUnknown = false }: DecodeOptions = {},
): Decoded {
  const context: Context = { problems: [], budget, minor, keepsUnknown };
  const [value, unknown] = readStruct(type, node, "", context);
  return { value: (value ?? {}) as Fields, problems: context.problems, unknown };
}

/** Reads a node without a type: mappings become `Map`s. */
export function decodeAny(node: YamlNode, budget: StepBudget): unknown {
  budget.step();
  switch (node.kind) {
    case "map":
      return new Map(node.entries.map(({ key, value }) => [key, decodeAny(value, budget)]));
    case "seq":
      return node.items.map((item) => decodeAny(item, budget));
    case "scalar":
      return readScalar("any", node);
  }
}

function readValue(
  type: ConfigType,
  node: YamlNode,
  path: string,
  context: Context,
): [unknown, UnknownTree] {
  context.budget.step();
  switch (type.form) {
    case "struct":
      return readStruct(type.struct, node, path, context);
    case "list":
      return readList(type.item, node, path, context);
    case "map":
      return readMap(type.value, node, path, context);
    case "enum":
      return [readEnum(type.names, node, path, context), undefined];
    case "scalar":
      if (type.scalar === "any") return [decodeAny(node, context.budget), undefined];
      if (type.scalar === "arg" && node.kind === "seq") {
        return readList(TEXT, node, path, context);
      }
      return [readTypedScalar(type.scalar, node, path, context), undefined];
  }
}

const TEXT = { form: "scalar", scalar: "str", isPointer: false } as const;

function readStruct(
  type: StructType,
  node: YamlNode,
  path: string,
  context: Context,
): [Fields | undefined, UnknownTree] {
  if (isNull(node)) return [undefined, undefined];
  if (node.kind === "scalar" && type.shortForm !== undefined) {
    const [first = ""] = type.fields.keys();
    return [node.text === "" ? {} : { [first]: node.text }, undefined];
  }
  if (node.kind !== "map") {
    report(context, "wrongType", path, node, "want a mapping");
    return [{}, undefined];
  }
  const value: Fields = {};
  const unknown: [string, YamlValue][] = [];
  for (const { key, keyOffset, value: child } of node.entries) {
    const field = type.fields.get(key);
    const shown = field === undefined ? showKeyOf({ key, value: child }) : key;
    const childPath = path === "" ? shown : `${path}.${shown}`;
    if (field === undefined) {
      // A key without a value may be the rest of a secret that has a comma.
      const hasValue = child.kind !== "scalar" || !child.isPlain || child.text !== "";
      const isKept = context.keepsUnknown && hasValue && isUnknownField(type, key);
      if (isKept) value[key] = copyNode(child, context.budget);
      else unknown.push([shown, nodeToYaml(child, context.budget, PUBLIC_KEYS.has(key))]);
      context.problems.push({
        kind: isKept ? "keptKey" : "unknownKey",
        path: childPath,
        offset: keyOffset,
        message: `unknown key "${shown}"`,
        known: type.fields.keys(),
      });
      continue;
    }
    if (field.since > context.minor) {
      const message = `this field requires Talos 1.${field.since} or later`;
      reportAt(context, "tooNew", childPath, keyOffset, message);
    }
    const [decoded, below] = readValue(field.type, child, childPath, context);
    if (below !== undefined) unknown.push([key, below]);
    if (decoded !== undefined && isSet(field, child, decoded)) value[key] = decoded;
  }
  // A certificate and its key are replaced together: an omitted half is set to empty.
  if (type.name === "CertificateAndKey" || type.name === "Certificate" || type.name === "Key") {
    for (const name of type.fields.keys()) value[name] ??= "";
  }
  return [value, unknown.length === 0 ? undefined : sortedMap(unknown)];
}

/** Whether a field counts as set. Null never does; a zero value does only for optional fields. */
function isSet(field: StructField, node: YamlNode, value: unknown): boolean {
  const { type } = field;
  if (isNull(node)) return false;
  if (type.form === "scalar") {
    return type.isPointer || type.scalar === "base64" || !isZeroScalar(type.scalar, value);
  }
  // An empty free-form mapping counts as unset.
  if (type.form === "map" && type.value.form === "scalar" && type.value.scalar === "any") {
    return !(value instanceof Map) || value.size > 0;
  }
  return type.form !== "enum" || type.isPointer || value !== type.names[0];
}

function readList(
  item: ConfigType,
  node: YamlNode,
  path: string,
  context: Context,
): [unknown, UnknownTree] {
  if (isNull(node)) return [undefined, undefined];
  if (node.kind !== "seq") {
    report(context, "wrongType", path, node, "want a list");
    return [undefined, undefined];
  }
  const unknown: YamlValue[] = [];
  const values: unknown[] = [];
  for (const [i, child] of node.items.entries()) {
    // Null items are dropped, unless the item type allows null.
    if (!keepsNull(item) && isNull(child)) continue;
    const [value, below] = readValue(item, child, `${path}[${i}]`, context);
    if (below !== undefined) unknown.push(below);
    values.push(value ?? zeroValue(item));
  }
  return [values, unknown.length === 0 ? undefined : unknown];
}

function readMap(
  item: ConfigType,
  node: YamlNode,
  path: string,
  context: Context,
): [unknown, UnknownTree] {
  if (isNull(node)) return [undefined, undefined];
  if (node.kind !== "map") {
    report(context, "wrongType", path, node, "want a mapping");
    return [undefined, undefined];
  }
  const values = new Map<string, unknown>();
  const unknown: [string, YamlValue][] = [];
  for (const { key, value: child } of node.entries) {
    const [value, below] = readValue(item, child, `${path}.${key}`, context);
    if (below !== undefined) unknown.push([key, below]);
    values.set(key, value ?? zeroValue(item));
  }
  return [values, unknown.length === 0 ? undefined : sortedMap(unknown)];
}

function keepsNull(item: ConfigType): boolean {
  if (item.form === "list" || item.form === "map") return false;
  return item.isPointer || (item.form === "scalar" && item.scalar === "any");
}

function zeroValue(type: ConfigType): unknown {
  if (type.form === "scalar") return type.isPointer ? null : zeroScalar(type.scalar);
  if (type.form === "enum") return type.isPointer ? null : type.names[0];
  if (type.form === "struct") return type.isPointer ? null : {};
  return type.form === "list" ? [] : new Map();
}

function readEnum(
  names: readonly string[],
  node: YamlNode,
  path: string,
  context: Context,
): string | undefined {
  if (isNull(node)) return undefined;
  const text = node.kind === "scalar" ? node.text : "";
  const name = names.find((known) => known.toLowerCase() === text.toLowerCase() && known !== "");
  if (name === undefined) {
    const choice = names.filter((known) => known !== "").join(", ");
    report(context, "wrongType", path, node, `want one of ${choice}`);
  }
  return name;
}

function readTypedScalar(
  scalar: Parameters<typeof readScalar>[0],
  node: YamlNode,
  path: string,
  context: Context,
): unknown {
  if (node.kind !== "scalar") {
    report(context, "wrongType", path, node, "want a single value");
    return undefined;
  }
  try {
    return readScalar(scalar, node);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    report(context, "wrongType", path, node, error.message);
    return undefined;
  }
}

/**
 * Values that an error message may quote: numbers with or without a unit, addresses and short
 * words. Any other text could be a misplaced secret.
 */
const HARMLESS = /^[-+\d.,:/%]*\s?[A-Za-z]{0,6}$/;

/** Longest value that a message quotes. */
const MAX_QUOTED_LENGTH = 20;

/** The longest value that is shown for an unknown key; no secret is this short. */
const MAX_SHOWN_LENGTH = 3;

function report(
  context: Context,
  kind: DecodeProblem["kind"],
  path: string,
  node: YamlNode,
  wanted: string,
): void {
  const found = describe(node);
  const isEscaped = node.kind === "map" && node.entries.some(({ key }) => key === "$$patch");
  const hint = isEscaped ? ' with "$$patch"; did you mean "$patch"?' : "";
  reportAt(context, kind, path, node.offset, `${wanted}: got ${found}${hint}`);
}

function reportAt(
  context: Context,
  kind: DecodeProblem["kind"],
  path: string,
  offset: number,
  message: string,
): void {
  context.problems.push({ kind, path, offset, message });
}

function describe(node: YamlNode): string {
  if (node.kind === "map") return "a mapping";
  if (node.kind === "seq") return "a list";
  if (node.text.includes("\u00a0")) return "a text with a no-break space (U+00A0)";
  const isHarmless = node.text.length <= MAX_QUOTED_LENGTH && HARMLESS.test(node.text);
  return isHarmless ? JSON.stringify(node.text) : "a text";
}

/** Keys that identify a document or a patch directive. Their values are never redacted. */
const PUBLIC_KEYS = new Set(["$patch", "apiVersion", "kind"]);

/** Converts a node to a value that prints like its source, with possible secrets redacted. */
function nodeToYaml(node: YamlNode, budget: StepBudget, isPublic = false): YamlValue {
  budget.step();
  switch (node.kind) {
    case "map":
      return new Map(
        node.entries.map(({ key, value }) => [
          showKeyOf({ key, value }),
          nodeToYaml(value, budget, PUBLIC_KEYS.has(key)),
        ]),
      );
    case "seq":
      return node.items.map((item) => nodeToYaml(item, budget));
    case "scalar":
      if (!isPublic && node.text.length > MAX_SHOWN_LENGTH) return new RawScalar(REDACTED_VALUE);
      if (node.isPlain && !node.text.includes("\n")) return new RawScalar(node.text);
      return new RawScalar(writeString(node.text, 4));
  }
}
