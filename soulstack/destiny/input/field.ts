// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines one field of an input schema (contract), and the YAML keys that declare a field.
 *
 * @module
 */

import type { Value } from "../../../lib/lang/template/values.ts";
import { condition, count, flag, list, map, record, type Shape, text } from "../document/shape.ts";
import type { Expression } from "../expression/expression.ts";
import { type KnownNames, NOT_A_STRING } from "../expression/names.ts";
import type { SourcePosition } from "../finding.ts";
import { FORMATS } from "./formats.ts";

/** The constraints on one input value. */
export interface Field {
  readonly place: SourcePosition;
  readonly type: string;
  readonly description: string | undefined;
  /** The path of the state field that forms use as the initial value, such as `state.port`. */
  readonly prefillFromState: string | undefined;
  readonly isRequired: boolean;
  readonly requiredWhen: Expression | undefined;
  readonly default: Value | undefined;
  readonly choices: readonly Value[] | undefined;
  readonly isSecret: boolean;
  readonly vaultScope: string | undefined;
  readonly pattern: string | undefined;
  readonly format: string | undefined;
  readonly allowsEmpty: boolean;
  /** Limits on the value, its length or its item count, by YAML key. */
  readonly bounds: ReadonlyMap<string, number | bigint>;
  readonly items: Field | undefined;
  readonly isUnique: boolean;
  readonly properties: Contract;
  readonly additional: Field | boolean;
}

/** An input or output schema: its fields by name. */
export type Contract = ReadonlyMap<string, Field>;

function bound(about: string): Shape {
  return { types: ["integer", "number"], about };
}

function oneOf(about: string, names: readonly string[], code: string): Shape {
  return text(about, {
    pattern: new RegExp(`^(${names.join("|")})$`),
    code,
    advice: `one of ${names.join(", ")}`,
  });
}

const OF_NUMBERS = {
  min: bound("the smallest value"),
  max: bound("the largest value"),
  exclusive_min: bound("the value must be greater than this number"),
  exclusive_max: bound("the value must be less than this number"),
};

/** The keys that only some types have. */
export const KEYS_OF_TYPES = new Map<string, Record<string, Shape>>([
  ["string", {
    pattern: text("an RE2 pattern that the whole string must match"),
    format: oneOf("a predefined string format", [...FORMATS.keys()], "input_format_invalid"),
    min_length: count("the minimum length, in code points", 0),
    max_length: count("the maximum length, in code points", 0),
    allow_empty: flag("an empty string counts as a value"),
    vault_scope: text("the secrets that an operator may refer to", {
      pattern: /^[\w@-][\w.@-]*(\/[\w@-][\w.@-]*)*\/([\w@-][\w.@-]*|\*)$/,
      code: "input_vault_scope_invalid",
      advice: 'a path such as "secret/app/db", or a prefix such as "secret/app/*"',
    }),
  }],
  ["integer", OF_NUMBERS],
  ["number", OF_NUMBERS],
  ["boolean", {}],
  ["array", {
    items: { ref: "field" },
    min_items: count("the minimum number of items", 0),
    max_items: count("the maximum number of items", 0),
    unique: flag("duplicate items are not allowed"),
  }],
  ["object", {
    properties: map("the fields of the object", { ref: "field" }),
    additional_properties: {
      types: ["boolean", "object"],
      about: "whether other keys are allowed, or the schema of their values",
    },
  }],
]);

/** All type-specific keys. */
export const TYPED_KEYS: Record<string, Shape> = Object.assign({}, ...KEYS_OF_TYPES.values());

/** The YAML schema of a field declaration. */
export const FIELD: Shape = {
  hasExtensions: true,
  ...record({
    type: oneOf("the type of the value", [...KEYS_OF_TYPES.keys()], "input_type_invalid"),
    $type: text("a type of types.yml"),
    required: {
      types: ["boolean", "array"],
      items: text("a property"),
      about: "whether a value is required, or the list of an object's required properties",
    },
    required_when: condition("the field is required when this condition on the input is true"),
    default: { about: "the value when none is given" },
    enum: list("all values that are allowed"),
    secret: flag("the value is never shown"),
    description: text("the purpose of the field"),
    prefill_from_state: text("the state field that forms use as the initial value", {
      pattern: /^state(\.[\w-]+)+$/,
      code: "input_prefill_from_state_invalid",
      advice: 'a path such as "state.port"',
    }),
    ...TYPED_KEYS,
  }),
};

/** Describes the input fields for the static checks of expressions. */
export function describeInputFields(contract: Contract): KnownNames {
  const get = (name: string): KnownNames | undefined => {
    const field = contract.get(name);
    if (["integer", "number", "boolean"].includes(field?.type ?? "")) return NOT_A_STRING;
    return field &&
      (field.additional === false
        ? describeInputFields(field.properties)
        : { choices: field.choices });
  };
  return { keys: { get, keys: () => contract.keys() }, isFromInput: true };
}
