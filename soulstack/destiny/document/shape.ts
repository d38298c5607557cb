// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A small schema language for the YAML source files. The linter validates files against these
 * schemas, and editors get the same schemas as JSON Schema.
 *
 * @module
 */

import { showKey } from "../../../lib/lang/yaml/shown.ts";
import { type Findings, suggest } from "../finding.ts";
import { type Json, typeOf } from "../value.ts";
import type { Node } from "./node.ts";

/** The required format of a string. */
export interface Form {
  readonly pattern: RegExp;
  readonly code: string;
  /** Ends the sentence "It must be …". */
  readonly advice: string;
}

/** The schema of one value. */
export interface Shape {
  /** The allowed JSON Schema types. If absent, any type is allowed. */
  readonly types?: readonly string[];
  /** The description that editors show. */
  readonly about?: string;
  readonly form?: Form;
  /** An example for the error about a value of the wrong type. */
  readonly example?: string;
  readonly choices?: readonly string[];
  readonly range?: readonly [min: number, max: number];
  readonly items?: Shape;
  /** The allowed keys of a map. */
  readonly keys?: Readonly<Record<string, Shape>>;
  readonly required?: readonly string[];
  /** Unsupported keys that users often try, each with advice. */
  readonly refused?: Readonly<Record<string, string>>;
  /** Whether keys that begin with `x-` are allowed. They are notes for other tools. */
  readonly hasExtensions?: boolean;
  /** For a key that is accepted but has no effect: the warning that says so. */
  readonly inert?: string;
  /** The same for a flag that can no longer be turned off. */
  readonly inertIfFalse?: string;
  /** The schema of the values of a map that allows any key. */
  readonly values?: Shape;
  /** The name of a recursive schema. The code that reads the value validates it. */
  readonly ref?: string;
}

/** Returns the schema of a string. */
export function text(about: string, form?: Form): Shape {
  return { types: ["string"], about, ...form && { form } };
}

/** Returns the schema of a boolean. */
export function flag(about: string): Shape {
  return { types: ["boolean"], about };
}

/** Returns the schema of an integer in a range. */
export function count(about: string, min: number, max = Number.MAX_SAFE_INTEGER): Shape {
  return { types: ["integer"], about, range: [min, max] };
}

/** Returns the schema of a boolean expression, written without `${ }`. */
export function condition(about: string): Shape {
  return { types: ["string", "boolean"], about };
}

/** Returns the schema of a list. */
export function list(about: string, items: Shape = {}): Shape {
  return { types: ["array"], about, items };
}

/** Returns the schema of a map that allows any key. */
export function map(about: string, values: Shape = {}): Shape {
  return { types: ["object"], about, values };
}

/** Returns the schema of a map with a fixed set of keys. */
export function record(keys: Record<string, Shape>, ...required: string[]): Shape {
  return { types: ["object"], keys, required };
}

/** Reports an error if a string does not have the required format. */
export function checkForm(name: string, form: Form, node: Node, findings: Findings): void {
  if (form.pattern.test(name)) return;
  const place = name === node.value ? node.place : node.keyPlace;
  findings.error(place, form.code, `${JSON.stringify(name.slice(0, 80))} must be ${form.advice}`);
}

/** Reports every violation of the schema. `name` is the subject of the messages. */
export function checkShape(node: Node, shape: Shape, name: string, findings: Findings): void {
  const { value } = node;
  const { types, form, choices, range, items, values } = shape;
  const type = typeOf(value);
  if (types !== undefined && !types.includes(type)) {
    findings.error(
      node.place,
      "type_mismatch",
      `${name} must be of type ${types.join(" or ")}, not ${type}${hintForType(node, shape)}`,
    );
  } else if (typeof value === "string") {
    if (form !== undefined) checkForm(value, form, node, findings);
    if (choices?.includes(value) === false) {
      const advice = items
        ? `write [${value}] or ${choices.join(" or ")}`
        : suggest(value, choices);
      findings.error(
        node.place,
        "enum_invalid",
        `${name} cannot be ${JSON.stringify(value)}: ${advice}`,
      );
    }
  } else if (typeof value === "bigint" && range && (value < range[0] || value > range[1])) {
    const bound = value < range[0] ? `at least ${range[0]}` : `at most ${range[1]}`;
    findings.error(node.place, "value_out_of_range", `${name} must be ${bound}: it is ${value}`);
  } else if (items !== undefined) {
    for (const item of node.items) checkShape(item, items, `An item of ${name}`, findings);
  } else if (values !== undefined) {
    for (const [key, each] of node.entries) checkShape(each, values, `"${key}"`, findings);
  } else if (shape.keys !== undefined) checkKeys(node, shape, findings);
}

function hintForType({ value }: Node, { types = [], form, example, required = [] }: Shape): string {
  if (example !== undefined) return `: write it like "${example}"`;
  if (required.length > 0) return `: write a map with "${required.join('", "')}"`;
  if (typeof value === "object") return "";
  if (types.includes("string")) return `: write ${form?.advice ?? "it"} in quotes`;
  if (types.includes("array")) return ": put it in [ ]";
  return types.includes("boolean") ? ": write true or false" : "";
}

function checkKeys(
  node: Node,
  { keys = {}, required = [], refused = {}, hasExtensions }: Shape,
  findings: Findings,
): void {
  for (const [key, each] of node.entries) {
    if (hasExtensions && key.startsWith("x-")) continue;
    const shape = Object.hasOwn(keys, key) ? keys[key] : undefined;
    const inert = shape?.inert ?? (each.value === false ? shape?.inertIfFalse : undefined);
    if (inert !== undefined) {
      findings.warn(each.keyPlace, "key_without_effect", `"${key}" has no effect: ${inert}`);
    }
    if (shape === undefined) {
      const hint = Object.hasOwn(refused, key) ? refused[key] : suggest(key, Object.keys(keys));
      findings.error(
        each.keyPlace,
        "unknown_key",
        `Unknown key "${showKey(key, each.value !== null)}": ${hint}`,
      );
    } else if (each.value !== null || required.includes(key) || !mayBeEmpty(shape)) {
      checkShape(each, shape, `"${key}"`, findings);
    }
  }
  for (const key of required.filter((key) => !node.entries.has(key))) {
    const about = keys[key]?.about;
    findings.error(
      node.place,
      "missing_required_field",
      `Add the key "${key}"${about ? `: ${about}` : ""}`,
    );
  }
}

/**
 * A section may be empty, because its entries can be commented out. An empty condition is an error.
 */
function mayBeEmpty({ types = [], items, values }: Shape): boolean {
  return (items ?? values) !== undefined && !types.includes("string");
}

/** Converts a schema to JSON Schema draft 7. */
export function toJsonSchema(shape: Shape): Record<string, Json> {
  const { types, about, form, choices, range, items, keys, required, values, ref } = shape;
  if (ref !== undefined) return { $ref: `#/definitions/${ref}` };
  return {
    ...about && { description: about },
    ...types && { type: [...types, ...mayBeEmpty(shape) ? ["null"] : []] },
    ...form && { pattern: form.pattern.source },
    ...choices &&
      (items
        ? { anyOf: [{ enum: [...choices] }, { type: "array" }] as Json[] }
        : { enum: [...choices] }),
    ...range && { minimum: range[0], maximum: range[1] },
    ...items && { items: toJsonSchema(items) },
    ...values && { additionalProperties: toJsonSchema(values) },
    ...keys && {
      properties: Object.fromEntries(
        Object.entries(keys).map(([key, each]) => [key, toJsonSchema(each)]),
      ),
      required: [...required ?? []],
      additionalProperties: false,
      ...shape.hasExtensions && { patternProperties: { "^x-": {} } },
    },
  };
}
