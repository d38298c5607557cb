// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads YAML nodes into typed values, and reports each value that has the wrong type. @module */

import { findNearest } from "../../lib/base/nearest.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import {
  anyCasePattern,
  closedMapping,
  type JsonSchema,
  orEmpty,
} from "../../lib/lang/json_schema.ts";
import type { MapNode, YamlNode } from "../../lib/lang/yaml/node.ts";
import { isNull, resolveScalar } from "../../lib/lang/yaml/resolve.ts";
import { showKeyOf } from "../../lib/lang/yaml/shown.ts";
import type { FaultList } from "./faults.ts";
import { type InlineSource, writeInline } from "./inline.ts";
import type { Pairs } from "./model.ts";

/** The state of reading one template. */
export interface Reading extends InlineSource {
  readonly faults: FaultList;
}

/** The type of a field. */
export interface Field<T> {
  /** Follows "must be" in an error. */
  readonly expected: string;
  /** For editors. It accepts at least what `read` accepts. */
  readonly schema: JsonSchema;
  /** Returns `undefined` if the node has another type. */
  read(node: YamlNode, path: string, reading: Reading): T | undefined;
}

/** The type of each field of a mapping. */
export type FieldsOf<T> = { readonly [K in keyof T]-?: Field<NonNullable<T[K]>> };

const ANY_SCALAR: JsonSchema = { type: ["string", "number", "boolean"] };

/** A field that is parsed from the text of a scalar. */
export function scalar<T>(
  expected: string,
  parse: (text: string) => T | undefined,
  schema = ANY_SCALAR,
): Field<T> {
  return {
    expected,
    schema,
    read: (node) => node.kind === "scalar" ? parse(node.text) : undefined,
  };
}

/** Any scalar, as it was written: `1.30` stays "1.30". */
export const TEXT: Field<string> = scalar("a string", (text) => text);

const [TRUE_WORDS, FALSE_WORDS] = [["true", "yes", "y", "on"], ["false", "no", "n", "off"]];

/** A boolean, also in the spellings of YAML 1.1. */
export const BOOLEAN: Field<boolean> = scalar("true or false", (text) => {
  if (TRUE_WORDS.includes(text.toLowerCase())) return true;
  return FALSE_WORDS.includes(text.toLowerCase()) ? false : undefined;
}, { type: ["boolean", "string"], pattern: anyCasePattern([...TRUE_WORDS, ...FALSE_WORDS]) });

/** The schema of a count, which may be quoted, or of one of these words instead. */
export function countSchema(...words: readonly string[]): JsonSchema {
  const pattern = ["^\\d+$", ...words.length > 0 ? [anyCasePattern(words)] : []].join("|");
  return { type: ["integer", "string"], minimum: 0, pattern, examples: words.slice(0, 1) };
}

/** Parses an unsigned 32-bit integer. */
export function parseCount(text: string): number | undefined {
  return /^\d+$/.test(text) && Number(text) < 2 ** 32 ? Number(text) : undefined;
}

/** A duration. Unlike `omnictl`, this accepts days. */
export const DURATION: Field<string> = scalar(
  "a duration such as 30s or 1h",
  (text) => Math.abs(parseDuration(text) ?? Infinity) < 2 ** 63 / 1e9 ? text : undefined,
  { type: ["string", "integer"], minimum: 0, maximum: 0, examples: ["1h"] },
);

/** One of a few words, in any letter case. */
export function oneOf<const T extends string>(...words: readonly T[]): Field<T> {
  return scalar(
    words.join(" or "),
    (text) => words.find((word) => word.toLowerCase() === text.toLowerCase()),
    // Editors offer the examples. An enum would refuse the other spellings.
    { type: "string", pattern: anyCasePattern(words), examples: words },
  );
}

/** YAML documents, written as a string, a mapping or a list of mappings. */
export const DOCUMENTS: Field<string> = {
  expected: "a mapping, a list of mappings, or a string with YAML",
  schema: { type: ["object", "array", "string"], items: { type: "object" } },
  read(node, _path, reading) {
    if (node.kind === "scalar") return resolveScalar(node).type === "str" ? node.text : undefined;
    const items = node.kind === "seq" ? node.items : [node];
    const mappings = items.filter((item): item is MapNode => item.kind === "map");
    return mappings.length === items.length ? writeInline(mappings, reading) : undefined;
  },
};

/** A mapping of strings. */
export const PAIRS: Field<Pairs> = {
  expected: "a mapping of strings",
  schema: { type: "object", additionalProperties: orEmpty(ANY_SCALAR) },
  read(node, _path, { faults, budget }) {
    if (node.kind !== "map") return undefined;
    const entries: [string, string][] = [];
    for (const { key, value } of node.entries) {
      budget.step();
      if (value.kind !== "scalar") return undefined;
      entries.push([key, isNull(value) ? "" : value.text]);
    }
    const pairs = Object.fromEntries(entries);
    faults.remember(pairs, node);
    return pairs;
  },
};

/** A list. Empty items are skipped. */
export function listOf<T>(field: Field<T>): Field<readonly T[]> {
  return {
    expected: "a list",
    get schema() {
      return { type: "array", items: orEmpty(field.schema) };
    },
    read(node, path, reading) {
      if (node.kind !== "seq") return undefined;
      const [values, items]: [T[], YamlNode[]] = [[], []];
      for (const [index, item] of node.items.entries()) {
        reading.budget.step();
        if (isNull(item)) continue;
        const value = field.read(item, `${path}[${index}]`, reading);
        if (value === undefined) {
          const message = `${path}[${index}] must be ${field.expected}`;
          reading.faults.add(reading.faults.at(item.offset), message);
        } else {
          values.push(value);
          items.push(item);
        }
      }
      reading.faults.remember(values, { ...node, items });
      return values;
    },
  };
}

/** A mapping with known fields. Empty fields are skipped. */
export function mappingOf<T extends object>(fields: FieldsOf<T>): Field<T> {
  const known = new Map<string, Field<unknown>>(Object.entries(fields));
  return {
    expected: "a mapping",
    get schema() {
      return closedMapping([...known].map(([name, { schema }]) => [name, orEmpty(schema)]));
    },
    read(node, path, reading) {
      if (node.kind !== "map") return undefined;
      const { faults, budget } = reading;
      const result: Record<string, unknown> = {};
      faults.remember(result, node);
      for (const entry of node.entries) {
        budget.step();
        const field = known.get(entry.key);
        const name = `${path}${path === "" ? "" : "."}${showKeyOf(entry)}`;
        if (field === undefined) {
          const nearest = findNearest(entry.key, known.keys());
          const advice = nearest === undefined
            ? `the fields are ${[...known.keys()].join(", ")}`
            : `did you mean "${nearest}"?`;
          faults.add(faults.at(entry.keyOffset), `unknown field "${name}"; ${advice}`);
        } else if (!isNull(entry.value)) {
          const value = field.read(entry.value, name, reading);
          if (value !== undefined) result[entry.key] = value;
          else faults.refuse(result, entry.key, `${name} must be ${field.expected}`);
        }
      }
      return result as T;
    },
  };
}
