// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares configuration schemas. One declaration parses, validates and documents a key.
 *
 * All violations are reported, each with its path, value and rule. For an unknown key, the most
 * similar known key is suggested.
 *
 * @module
 */

import { findNearest } from "../../base/nearest.ts";
import { REDACTED, redactUrl } from "../../base/redact.ts";
import { closedMapping, type JsonSchema, orEmpty } from "../json_schema.ts";
import { showKey, showText } from "../yaml/shown.ts";

/** One validation error in a document. */
export interface Violation {
  /** Keys from the root, joined by dots; items of a list as `[0]`. */
  readonly path: string;
  /** The value as written in the document; {@linkcode REDACTED} for a secret. */
  readonly value: unknown;
  /** The violated rule, worded to follow the path, such as "must be a list". */
  readonly rule: string;
}

/** Records a violation. */
export type Report = (violation: Violation) => void;

/** The reference documentation of one key. */
export interface KeyDescription {
  readonly path: string;
  readonly syntax: string;
  /** The default value as text, or "required" or "none" if the key has no default. */
  readonly fallback: string;
  readonly doc: string;
}

/** Reads one value of a document. */
export interface Schema<T> {
  /** Returns `undefined` if the value is absent, or is invalid and was reported. */
  readonly read: (value: unknown, path: string, report: Report) => T | undefined;
  readonly describe: (path: string) => readonly KeyDescription[];
  /** Keys, types and choices, for editors. It accepts at least what `read` accepts. */
  readonly jsonSchema: () => JsonSchema;
}

/** The type of the values that a schema returns. */
export type ValueOf<S> = S extends Schema<infer T> ? T : never;

/** A parsed value, or the rule that the value breaks. */
export type Parsed<T> = { readonly ok: T } | { readonly rule: string };

/** Parses a value. Without `jsonSchema`, the value is a string, or has the type of its default. */
export interface Parser<T> {
  (value: unknown): Parsed<T>;
  readonly jsonSchema?: JsonSchema;
}

/** Declares which JSON values a parser takes. */
export function parserOf<T>(
  jsonSchema: JsonSchema,
  parse: (value: unknown) => Parsed<T>,
): Parser<T> {
  return Object.assign(parse, { jsonSchema });
}

export interface KeyOptions<T> {
  /** A human-readable description of the value's syntax. */
  readonly syntax: string;
  readonly doc: string;
  /** Keeps the value out of messages. */
  readonly secret?: boolean;
  readonly parse: Parser<T>;
}

function isAbsent(value: unknown): value is null | undefined {
  return value === undefined || value === null;
}

/** Redacts an invalid value for a message. Mappings and lists may hold secrets and are omitted. */
function showValue(value: unknown): unknown {
  if (typeof value === "string") return redactUrl(showText(value));
  return typeof value === "object" ? undefined : value;
}

function readKey<T>(options: KeyOptions<T>, value: unknown, path: string, report: Report) {
  const parsed = options.parse(value);
  if ("ok" in parsed) return parsed.ok;
  report({ path, value: options.secret === true ? REDACTED : showValue(value), rule: parsed.rule });
  return undefined;
}

function keySchema({ parse, syntax, doc }: KeyOptions<unknown>, fallback?: unknown): JsonSchema {
  return {
    description: `${doc} Syntax: ${syntax}.`,
    ...parse.jsonSchema ?? { type: Array.isArray(fallback) ? "array" : typeof (fallback ?? "") },
    ...fallback !== undefined && { default: fallback },
  };
}

function isRequired(schema: Schema<unknown>): boolean {
  let isReported = false;
  schema.read(undefined, "", () => isReported = true);
  return isReported;
}

function childSchema(schema: Schema<unknown>): JsonSchema {
  return isRequired(schema) ? schema.jsonSchema() : orEmpty(schema.jsonSchema());
}

/** A key with a default, which is specified as it would be written in the document. */
export function key<T>(options: KeyOptions<T> & { readonly fallback: unknown }): Schema<T> {
  const { fallback, syntax, doc } = options;
  return {
    read: (value, path, report) =>
      readKey(options, isAbsent(value) ? fallback : value, path, report),
    describe: (path) => [{ path, syntax, doc, fallback: JSON.stringify(fallback) }],
    jsonSchema: () => keySchema(options, fallback),
  };
}

/** A required key. */
export function requiredKey<T>(options: KeyOptions<T>): Schema<T> {
  const { syntax, doc } = options;
  return {
    read(value, path, report) {
      if (!isAbsent(value)) return readKey(options, value, path, report);
      report({ path, value: undefined, rule: "is required" });
      return undefined;
    },
    describe: (path) => [{ path, syntax, doc, fallback: "required" }],
    jsonSchema: () => keySchema(options),
  };
}

/** An optional key without a default. */
export function optionalKey<T>(options: KeyOptions<T>): Schema<T | undefined> {
  const { syntax, doc } = options;
  return {
    read: (value, path, report) =>
      isAbsent(value) ? undefined : readKey(options, value, path, report),
    describe: (path) => [{ path, syntax, doc, fallback: "none" }],
    jsonSchema: () => keySchema(options),
  };
}

type SectionValue<F> = { readonly [K in keyof F]: ValueOf<F[K]> };

/** Maps keys of another product or an earlier design to the keys to use instead. */
export type Replacements = Readonly<Record<string, string>>;

/** A mapping with known keys. */
export function section<F extends Readonly<Record<string, Schema<unknown>>>>(
  fields: F,
  replacements: Replacements = {},
): Schema<SectionValue<F>> {
  const names = Object.keys(fields);
  return {
    read(value, path, report) {
      const source = isAbsent(value) ? {} : value;
      if (typeof source !== "object" || Array.isArray(source)) {
        // Omit the value: a scalar in place of a section is often a secret that belongs inside it.
        const rule = `must be a mapping with the keys ${names.join(", ")}`;
        report({ path, value: undefined, rule });
        return undefined;
      }
      for (const [name, unknown] of Object.entries(source)) {
        if (Object.hasOwn(fields, name)) continue;
        const instead = replacements[name] ?? findNearest(name, names);
        const hint = instead === undefined
          ? `known keys are ${names.join(", ")}`
          : `did you mean "${instead}"?`;
        // The value of an unknown key may be a misplaced secret.
        const shown = typeof unknown === "object" ? undefined : REDACTED;
        const at = join(path, showKey(name, !isAbsent(unknown)));
        report({ path: at, value: shown, rule: `is not a known key: ${hint}` });
      }
      const entries = Object.entries(fields).map(([name, schema]) => {
        const field = Object.hasOwn(source, name)
          ? (source as Record<string, unknown>)[name]
          : undefined;
        return [name, schema.read(field, join(path, name), report)];
      });
      // The value is complete only if no violation was reported, which the caller checks.
      return Object.fromEntries(entries) as SectionValue<F>;
    },
    describe: (path) =>
      Object.entries(fields).flatMap(([name, schema]) => schema.describe(join(path, name))),
    jsonSchema: () =>
      closedMapping(
        Object.entries(fields).map(([name, schema]) => [name, childSchema(schema)]),
        Object.entries(fields).filter(([, schema]) => isRequired(schema)).map(([name]) => name),
      ),
  };
}

/** A list of mappings or of plain values; empty when left out. */
export function list<T>(item: Schema<T>): Schema<readonly T[]> {
  return {
    read(value, path, report) {
      if (isAbsent(value)) return [];
      if (!Array.isArray(value)) {
        report({ path, value: showValue(value), rule: "must be a list" });
        return undefined;
      }
      const items = value.map((entry, index) => item.read(entry, `${path}[${index}]`, report));
      return items.filter((entry) => entry !== undefined);
    },
    // A list is optional, so its scalar items are not documented as required.
    describe: (path) =>
      item.describe(`${path}[]`).map((each) =>
        each.path === `${path}[]` && each.fallback === "required"
          ? { ...each, fallback: "none" }
          : each
      ),
    jsonSchema() {
      const items = childSchema(item);
      return { description: items.description, type: "array", items };
    },
  };
}

function join(path: string, name: string): string {
  return path === "" ? name : `${path}.${name}`;
}
