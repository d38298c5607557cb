// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses input schemas (contracts) and the named types of `types.yml`, and reports definitions that
 * no value could satisfy.
 *
 * @module
 */

import { isMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { checkForm, checkShape, type Form } from "../document/shape.ts";
import { type Expression, IMPURE, readExpression } from "../expression/expression.ts";
import { type KnownNames, withKeys } from "../expression/names.ts";
import { findPattern } from "../expression/pattern.ts";
import { Findings, suggest } from "../finding.ts";
import { parseReference, REFERENCE_FORM, VAULT_PREFIX } from "../secrets.ts";
import { isOfType, violationsOf } from "./check.ts";
import { type Contract, FIELD, type Field, KEYS_OF_TYPES, TYPED_KEYS } from "./field.ts";

const FIELD_NAME: Form = {
  pattern: /^[a-z][a-z0-9_]*$/,
  code: "input_param_name_invalid",
  advice: 'a name such as "max_size"',
};
const TYPE_NAME: Form = {
  pattern: /^[A-Z][A-Za-z0-9]*$/,
  code: "name_invalid_format",
  advice: 'a name such as "AclUser"',
};
const BESIDE_TYPE = [
  "$type",
  "description",
  "required",
  "required_when",
  "default",
  "secret",
  "prefill_from_state",
];
const MAX_TYPE_DEPTH = 32;

interface Reading {
  readonly findings: Findings;
  readonly types: NamedTypes;
  readonly input: KnownNames;
}

/** The types of `types.yml`. */
export class NamedTypes {
  readonly #nodes: ReadonlyMap<string, Node>;
  readonly #findings: Findings;
  readonly #fields = new Map<string, Field>();
  readonly #way: string[] = [];

  constructor(types: Node | undefined, findings: Findings) {
    this.#nodes = types?.entries ?? new Map();
    this.#findings = findings;
    for (const [name, node] of this.#nodes) {
      checkForm(name, TYPE_NAME, node, findings);
      this.find(name, node);
    }
  }

  /** Returns a named type. An unknown name is reported at `use`. */
  find(name: string, use: Node): Field | undefined {
    const [node, findings] = [this.#nodes.get(name), this.#findings];
    if (node === undefined) {
      findings.error(
        use.place,
        "input_type_unknown",
        `types.yml has no type "${name}": ${suggest(name, this.#nodes.keys())}`,
      );
    } else if (this.#way.includes(name)) {
      findings.error(
        use.place,
        "input_type_cycle",
        `A type cannot contain itself: ${[...this.#way, name].join(" -> ")}`,
      );
    } else if (this.#way.length >= MAX_TYPE_DEPTH) {
      findings.error(
        use.place,
        "limit_exceeded",
        `Types may be nested at most ${MAX_TYPE_DEPTH} levels deep`,
      );
    } else if (!this.#fields.has(name)) {
      this.#way.push(name);
      this.#fields.set(name, readField(node, { findings, types: this, input: {} }));
      this.#way.pop();
    }
    return this.#fields.get(name);
  }
}

/** Reads the fields of `input` or `output`. */
export function readContract(
  nodes: ReadonlyMap<string, Node> | undefined,
  types: NamedTypes,
  findings: Findings,
): Contract {
  const reading = { findings, types, input: withKeys(nodes?.keys() ?? []) };
  return new Map([...nodes ?? []].map(([name, node]) => {
    checkForm(name, FIELD_NAME, node, findings);
    return [name, readField(node, reading)];
  }));
}

function readField(node: Node, reading: Reading): Field {
  const { findings, types } = reading;
  checkShape(node, FIELD, "A field", findings);
  const [items, additional, reference] = ["items", "additional_properties", "$type"].map((key) =>
    node.get(key)
  );
  const named = reference?.text === undefined ? undefined : types.find(reference.text, reference);
  const field: Field = {
    type: node.get("type")?.text ?? "",
    choices: node.get("enum")?.items.map(({ value }) => value),
    vaultScope: node.get("vault_scope")?.text,
    pattern: node.get("pattern")?.text,
    format: node.get("format")?.text,
    allowsEmpty: node.get("allow_empty")?.value === true,
    bounds: new Map(
      [...node.entries].flatMap(([key, { value }]) =>
        /^(exclusive_)?(min|max)/.test(key) &&
          (typeof value === "bigint" || typeof value === "number")
          ? [[key, value]]
          : []
      ),
    ),
    items: items && readField(items, reading),
    isUnique: node.get("unique")?.value === true,
    additional: additional && isMap(additional.value)
      ? readField(additional, reading)
      : additional?.value !== false,
    ...named,
    properties: readProperties(node, named, reading),
    place: node.keyPlace,
    description: node.get("description")?.text ?? named?.description,
    prefillFromState: node.get("prefill_from_state")?.text ?? named?.prefillFromState,
    isRequired: (node.get("required")?.value ?? named?.isRequired) === true,
    requiredWhen: readRequiredWhen(node.get("required_when"), reading) ?? named?.requiredWhen,
    default: node.get("default")?.value ?? named?.default,
    isSecret: node.get("secret")?.value === true || named?.isSecret === true,
  };
  if (isMap(node.value)) checkKeys(node, field, findings);
  if (KEYS_OF_TYPES.has(field.type)) {
    checkConflicts(node, field, findings);
    checkValues(node, field, findings);
  }
  return field;
}

function readProperties(node: Node, named: Field | undefined, reading: Reading): Contract {
  const properties = new Map(named?.properties);
  for (const [name, each] of node.get("properties")?.entries ?? []) {
    properties.set(name, readField(each, reading));
  }
  for (const { written: name, place } of node.get("required")?.items ?? []) {
    const field = properties.get(name);
    if (field !== undefined) properties.set(name, { ...field, isRequired: true });
    else {reading.findings.error(
        place,
        "unknown_name",
        `There is no property "${name}": ${suggest(name, properties.keys())}`,
      );}
  }
  return properties;
}

function readRequiredWhen(
  node: Node | undefined,
  { findings, input }: Reading,
): Expression | undefined {
  if (node === undefined) return undefined;
  const own = new Findings();
  const expression = readExpression(node, { findings: own, names: { input }, without: IMPURE });
  for (const finding of own.list()) {
    findings.error(finding, "input_required_when_invalid", finding.message);
  }
  return expression;
}

function checkKeys(node: Node, { type, additional }: Field, findings: Findings): void {
  const isNamed = node.entries.has("$type");
  const own = KEYS_OF_TYPES.get(type);
  for (const [key, each] of node.entries) {
    if (isNamed && !BESIDE_TYPE.includes(key) && !key.startsWith("x-")) {
      findings.error(
        each.keyPlace,
        "input_type_ref_conflict",
        `"${key}" cannot be combined with "$type": move it into the type`,
      );
    } else if (own !== undefined && Object.hasOwn(TYPED_KEYS, key) && !Object.hasOwn(own, key)) {
      findings.error(
        each.keyPlace,
        "input_key_invalid_for_type",
        `Type ${type} has no "${key}": ${suggest(key, Object.keys(own))}`,
      );
    }
  }
  const needed = type === "array"
    ? "items"
    : type === "object" && typeof additional === "boolean"
    ? "properties"
    : "type";
  if (!isNamed && node.get(needed) === undefined) {
    findings.error(node.place, "missing_required_field", `Add the key "${needed}" to this field`);
  }
}

function checkConflicts(node: Node, field: Field, findings: Findings): void {
  const refuse = (key: string, isWrong: boolean, code: string, message: string) => {
    const at = node.get(key);
    if (at !== undefined && isWrong) findings.error(at.keyPlace, code, message);
  };
  const { bounds, pattern } = field;
  refuse(
    "pattern",
    pattern !== undefined && !findPattern(pattern),
    "input_pattern_invalid",
    "The pattern must use RE2 syntax, which has no lookaround and no backreference",
  );
  refuse(
    "format",
    pattern !== undefined,
    "input_pattern_format_conflict",
    'Give "pattern" or "format", not both',
  );
  refuse(
    "exclusive_min",
    bounds.has("min"),
    "input_min_conflict",
    'Give "min" or "exclusive_min", not both',
  );
  refuse(
    "exclusive_max",
    bounds.has("max"),
    "input_max_conflict",
    'Give "max" or "exclusive_max", not both',
  );
  refuse(
    "default",
    field.isRequired,
    "input_required_default_conflict",
    'A field with a default is never missing: remove "required" or "default"',
  );
  refuse(
    "allow_empty",
    field.allowsEmpty && (bounds.get("min_length") ?? 0) > 0,
    "input_allow_empty_min_length_conflict",
    'An empty string is shorter than "min_length": remove one of the two',
  );
  refuse(
    "vault_scope",
    !field.isSecret,
    "input_vault_scope_requires_secret",
    'Add "secret: true" to a field with "vault_scope"',
  );
  refuse(
    "enum",
    field.choices?.length === 0,
    "value_out_of_range",
    '"enum" needs at least one value',
  );
  const [low, high] = ["min", "max"].map((end) => [...bounds].find(([key]) => key.includes(end)));
  if (low === undefined || high === undefined) return;
  const isEmpty = (low[0] + high[0]).includes("exclusive") ? low[1] >= high[1] : low[1] > high[1];
  refuse(
    high[0],
    isEmpty,
    "value_out_of_range",
    `No value lies between ${low.join(" ")} and ${high.join(" ")}`,
  );
}

function checkValues(node: Node, field: Field, findings: Findings): void {
  for (const choice of node.get("enum")?.items ?? []) {
    if (isOfType(choice.value, field.type)) continue;
    findings.error(
      choice.place,
      "input_enum_type_mismatch",
      `Each value of "enum" must be of type ${field.type}`,
    );
  }
  const given = node.get("default");
  if (given === undefined) return;
  if (
    given.text?.startsWith(VAULT_PREFIX) && !parseReference(given.text.slice(VAULT_PREFIX.length))
  ) {
    findings.error(given.place, "vault_ref_invalid_format", REFERENCE_FORM);
  }
  for (const { code, message } of violationsOf(field, given.value, "default")) {
    findings.error(
      given.place,
      code === "enum_invalid" ? "input_default_not_in_enum" : "input_default_type_mismatch",
      message,
    );
  }
}
