// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates input values against their schema (contract): applies defaults, resolves secret
 * references, and checks required fields, types and limits. Reports all violations at once, each
 * with its path.
 *
 * @module
 */

import { isList, isMap, type Value, type ValueMap } from "../../../lib/lang/template/values.ts";
import { showKey } from "../../../lib/lang/yaml/shown.ts";
import { evaluateCondition } from "../expression/expression.ts";
import { findPattern } from "../expression/pattern.ts";
import type { Scope } from "../expression/scope.ts";
import { type Finding, Findings, sourceError, type SourcePosition, suggest } from "../finding.ts";
import {
  findScopeFault,
  parseReference,
  REFERENCE_FORM,
  type Secrets,
  VAULT_PREFIX,
} from "../secrets.ts";
import { fieldOf, fitsJson, isAmong, showValue, textsOf, typeOf } from "../value.ts";
import type { Contract, Field } from "./field.ts";
import { FORMATS } from "./formats.ts";

const MAX_SHOWN = 80;

/** Bounds the defaults of nested types, which can double in size with every level. */
const MAX_VALUES = 500_000;

/**
 * The source of a value. A secret reference from an operator needs a `vault_scope`, one from a
 * source file's author does not, and one in a computed value is plain text.
 */
type Origin = "operator" | "author" | "made";

/** Called for each secret reference that an operator supplies, for the audit log. */
export type OnReference = (path: string, isAllowed: boolean) => void;

interface ValidationContext {
  readonly findings: Findings;
  readonly origin: Origin;
  /** Absent in the linter, which reads no secrets. */
  readonly secrets?: Secrets;
  readonly onReference?: OnReference | undefined;
  /** Whether the state has this reference in this field, so that it needs no `vault_scope`. */
  readonly isStored?: ((path: string, reference: string) => boolean) | undefined;
  readonly tolerate?: Scope["tolerate"];
  readonly isSecret?: boolean;
  /** Fields without a value. Their `required_when` is checked once the whole input is known. */
  readonly absent: (readonly [string, Field])[];
  readonly count: { values: number };
}

/** Checks a value's type. 5.0 counts as an integer and 5 as a number, as in JSON. */
export function isOfType(value: Value, type: string): boolean {
  if (typeof value === "number") {
    return type === "integer" ? Number.isInteger(value) : type === "number";
  }
  return typeOf(value) === type || typeof value === "bigint" && type === "number";
}

/**
 * Validates the input, and returns it with defaults applied and secret references resolved.
 *
 * @throws SourceError with every violation, each at the position of its field.
 */
export function checkInput(
  contract: Contract,
  given: ValueMap,
  { scope, place, ...how }: {
    scope: Scope;
    place: SourcePosition;
    origin: Origin;
    onReference?: OnReference | undefined;
    isStored?: ValidationContext["isStored"];
  },
): ValueMap {
  const findings = new Findings();
  const judging: ValidationContext = {
    ...how,
    findings,
    secrets: scope.secrets,
    tolerate: scope.tolerate,
    absent: [],
    count: { values: 0 },
  };
  const input = validateObject(
    { properties: contract, additional: false, place },
    given,
    "$",
    judging,
  );
  for (const [path, { requiredWhen, place }] of judging.absent) {
    if (!findings.attempt(() => evaluateCondition(requiredWhen, { ...scope, values: { input } }))) {
      continue;
    }
    findings.error(
      locate(place, path, judging),
      "missing_required_field",
      `${path} is required when ${requiredWhen?.text}: give it a value`,
    );
  }
  findings.throwErrors();
  return input;
}

/** Returns the violations of a literal value from a source file. */
export function violationsOf(field: Field, value: Value, path: string): Finding[] {
  const findings = new Findings();
  if (isAbsent(field, value)) return [];
  findings.attempt(() =>
    validateValue(field, value, path, {
      findings,
      origin: "author",
      absent: [],
      count: { values: 0 },
    })
  );
  return findings.list();
}

/** Adds the path of an operator's value, so that a form can show a violation at its field. */
function locate(
  place: SourcePosition,
  path: string,
  { origin }: ValidationContext,
): SourcePosition {
  return origin === "operator" ? { ...place, inputPath: path } : place;
}

function isAbsent({ type, allowsEmpty }: Field, value: Value): boolean {
  return value === null || value === "" && type === "string" && !allowsEmpty;
}

function validateObject(
  { properties, additional, place }: Pick<Field, "properties" | "additional" | "place">,
  given: ValueMap,
  path: string,
  judging: ValidationContext,
): ValueMap {
  const { findings } = judging;
  const entries: [string, Value][] = [];
  for (const [name, field] of properties) {
    const [value, at] = [fieldOf(given, name) ?? null, `${path}.${name}`];
    if (!isAbsent(field, value)) entries.push([name, validateValue(field, value, at, judging)]);
    else if (field.default === "") entries.push([name, ""]);
    else if (field.default !== undefined) {
      entries.push([
        name,
        validateValue(field, field.default, at, { ...judging, origin: "author" }),
      ]);
    } else if (field.isRequired && value === "" && judging.origin === "made" && path !== "$") {
      // A scenario passes objects whole, with empty strings for the parts that are switched off.
      entries.push([name, value]);
    } else if (field.isRequired) {
      const [code, message] = [
        "missing_required_field",
        `${at} is required: give it a value of type ${field.type}`,
      ];
      if (value === "" && judging.origin === "made" && judging.tolerate) {
        judging.tolerate({ ...field.place, severity: "error", code, message });
        entries.push([name, value]);
      } else findings.error(locate(field.place, at, judging), code, message);
    } else if (field.requiredWhen !== undefined) judging.absent.push([at, field]);
  }
  for (const [name, value] of Object.entries(given)) {
    if (properties.has(name)) continue;
    const at = `${path}.${showKey(name, value !== null)}`;
    if (additional === false) {
      findings.error(
        place,
        "unknown_key",
        `${at} is not a declared field: ${suggest(name, properties.keys())}`,
      );
    } else if (additional !== true) {
      entries.push([name, validateValue(additional, value, at, judging)]);
    } else if (
      judging.origin === "operator" && textsOf(value).some((text) => text.startsWith(VAULT_PREFIX))
    ) {
      findings.error(
        place,
        "vault_ref_not_allowed",
        `${at} cannot refer to a secret: declare it with "secret" and "vault_scope"`,
      );
    } else entries.push([name, value]);
  }
  return Object.fromEntries(entries);
}

function resolve(
  { place, vaultScope }: Field,
  text: string,
  at: string,
  judging: ValidationContext,
): Value | undefined {
  if (judging.origin === "operator") {
    const path = parseReference(text)?.path;
    if (path === undefined) {
      throw sourceError(
        locate(place, at, judging),
        "vault_ref_invalid_format",
        `${at}: ${REFERENCE_FORM}`,
      );
    }
    const scope = judging.isStored?.(at, VAULT_PREFIX + text) ? path : vaultScope;
    const fault = findScopeFault(path, scope === undefined ? [] : [scope]);
    const isAllowed = fault === undefined;
    judging.onReference?.(path, isAllowed);
    const reason = fault === "reserved"
      ? "this secret is reserved for the Keeper"
      : vaultScope
      ? `the field's vault_scope is "${vaultScope}"`
      : 'the field has no "vault_scope"';
    if (!isAllowed) {
      throw sourceError(
        locate(place, at, judging),
        "vault_ref_not_allowed",
        `${at} cannot refer to "${path}": ${reason}`,
      );
    }
  }
  return judging.secrets?.resolve(text, place);
}

function validateValue(field: Field, value: Value, path: string, outer: ValidationContext): Value {
  const { findings, secrets } = outer;
  if (++outer.count.values > MAX_VALUES) {
    throw sourceError(
      field.place,
      "limit_exceeded",
      `An input may contain at most ${MAX_VALUES} values`,
    );
  }
  if (typeof value === "string" && value.startsWith(VAULT_PREFIX) && outer.origin !== "made") {
    const secret = findings.attempt(() =>
      resolve(field, value.slice(VAULT_PREFIX.length), path, outer)
    );
    return secret === undefined
      ? null
      : validateValue(field, secret, path, { ...outer, origin: "made", isSecret: true });
  }
  if (field.isSecret) secrets?.hide(value);
  const judging = field.isSecret ? { ...outer, isSecret: true } : outer;
  const refuse = (code: string, rule: string) => {
    // A scalar given instead of an array or object may have been meant for a nested secret field.
    const isHidden = judging.isSecret || typeof value === "object" ||
      /array|object/.test(field.type) || secrets?.areIn(value);
    const shown = isHidden || String(value).length > MAX_SHOWN ? "" : `: it is ${showValue(value)}`;
    const message = `${path} must ${rule}${shown}`;
    if (code === "value_out_of_range" && outer.tolerate) {
      outer.tolerate({ ...field.place, severity: "error", code, message });
    } else findings.error(locate(field.place, path, outer), code, message);
  };
  if (!isOfType(value, field.type)) {
    refuse("type_mismatch", `be of type ${field.type}, not ${typeOf(value)}`);
    return value;
  }
  if (field.choices !== undefined && !isAmong(value, field.choices)) {
    refuse(
      "enum_invalid",
      `be one of ${judging.isSecret ? "its enum" : field.choices.map(showValue).join(", ")}`,
    );
  }
  if (isMap(value)) return validateObject(field, value, path, judging);
  if (isList(value)) {
    const items = value.map((item, index) =>
      field.items ? validateValue(field.items, item, `${path}[${index}]`, judging) : item
    );
    checkBounds(field, items.length, " items", refuse);
    if (field.isUnique && new Set(items.map(showValue)).size < items.length) {
      refuse("input_not_unique", "not contain duplicate items");
    }
    return items;
  }
  if (typeof value === "string") checkText(field, value, refuse);
  if (typeof value !== "number" && typeof value !== "bigint") return value;
  const number = field.type === "integer" ? BigInt(value) : Number(value);
  if (!fitsJson(number)) refuse("value_out_of_range", "be finite and, as an integer, below 2^53");
  checkBounds(field, number, "", refuse);
  return number;
}

type Refuse = (code: string, rule: string) => void;

function checkText(field: Field, text: string, refuse: Refuse): void {
  if (text === "") {
    if (!field.allowsEmpty) refuse("missing_required_field", 'not be empty without "allow_empty"');
    return;
  }
  if (field.bounds.size > 0) checkBounds(field, [...text].length, " characters", refuse);
  if (field.pattern !== undefined && findPattern(field.pattern)?.matches(text) === false) {
    refuse("input_pattern_mismatch", `match ${field.pattern} as a whole`);
  }
  const format = FORMATS.get(field.format ?? "");
  if (format?.test(text) === false) {
    refuse("input_format_mismatch", `be of format ${field.format}, such as ${format.example}`);
  }
}

function checkBounds({ bounds }: Field, size: number | bigint, unit: string, refuse: Refuse): void {
  for (const [key, bound] of bounds) {
    const [fits, words] = key === "exclusive_min"
      ? [size > bound, "above"]
      : key === "exclusive_max"
      ? [size < bound, "below"]
      : key.startsWith("min")
      ? [size >= bound, "at least"]
      : [size <= bound, "at most"];
    if (!fits) refuse("value_out_of_range", `${unit ? "have" : "be"} ${words} ${bound}${unit}`);
  }
}
