// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates the parameters of a task against its module's description. Both the linter and the
 * agent use this validation.
 *
 * @module
 */

import { findNearest } from "../../../lib/base/nearest.ts";
import { MODE } from "./forms.ts";
import type { ModuleState, Param, ParamType } from "./module_state.ts";

/** A problem with one parameter. */
export interface ParamViolation {
  readonly code:
    | "unknown_key"
    | "missing_required_field"
    | "module_param_invalid"
    | "mode_not_a_string";
  readonly param: string;
  readonly message: string;
}

/** The name of each parameter type, for messages and documentation. */
export const TYPE_NAMES: Readonly<Record<ParamType, string>> = {
  string: "a string",
  scalar: "a string or a number",
  integer: "a whole number",
  boolean: "true or false",
  strings: "a list of strings",
  names: "a string or a list of strings",
  integers: "a list of whole numbers",
  map: "a map of strings",
  object: "a map",
  list: "a list",
};

const WITHOUT_LINE_END = 'one line, without a line end (write ">-" for ">" in YAML, or use trim())';

type Given = Readonly<Record<string, unknown>>;
type IsPending = (value: unknown) => boolean;

/**
 * Returns all violations. Integers may be `bigint` and nested maps may be `Map`. `null` counts as
 * absent.
 *
 * @param isPending identifies the values of unevaluated expressions, which pass every check
 */
export function checkParams(
  state: ModuleState,
  given: Given,
  isPending: IsPending = () => false,
): ParamViolation[] {
  const violations: ParamViolation[] = [];
  const add = (code: ParamViolation["code"], param: string, text: string) =>
    violations.push({ code, param, message: `Parameter ${shown(param)} ${text}` });
  const has = (name: string) => (given[name] ?? null) !== null;
  const names = Object.keys(state.params);
  for (const name of state.isOpen ? [] : Object.keys(given)) {
    if (names.includes(name)) continue;
    const nearest = findNearest(name, names);
    add(
      "unknown_key",
      name,
      `is unknown: ${
        nearest ? `did you mean "${nearest}"?` : `the module takes ${names.join(", ")}`
      }`,
    );
  }
  for (const [name, param] of Object.entries(state.params)) {
    const value = given[name];
    if (!has(name)) {
      if (param.required) add("missing_required_field", name, "is required");
    } else if (param.form === MODE && isWhole(value)) {
      add(
        "mode_not_a_string",
        name,
        `must be ${MODE.wanted}: without them YAML reads the number ${value}`,
      );
    } else {
      const fault = findFault(param, value, isPending);
      if (fault !== undefined) add("module_param_invalid", name, fault);
    }
  }
  for (const [one, other] of state.exclusive ?? []) {
    if (has(one) && has(other)) {
      add("module_param_invalid", other, `excludes "${one}": give one of them`);
    }
  }
  // Omitting both content and source keeps the file as it is. A null value must not do the same.
  const sources = [...new Set(state.exclusive?.filter((pair) => pair.includes("content")).flat())];
  for (const name of sources.some(has) ? [] : sources.filter((each) => given[each] === null)) {
    add("module_param_invalid", name, "has no value: give one, or remove the key");
  }
  if (state.oneOf !== undefined && !state.oneOf.some(has)) {
    const [first = "", ...others] = state.oneOf;
    add("missing_required_field", first, `or ${others.map(shown).join(" or ")} is required`);
  }
  return violations;
}

/** Applies defaults to validated parameters and converts scalars to strings, as modules expect. */
export function completeParams(state: ModuleState, given: Given): Given {
  return Object.fromEntries(
    Object.entries(state.params).map(([name, param]) => {
      const value = given[name] ?? param.default;
      if (value === undefined) return [name, value];
      if (param.type === "scalar") return [name, String(value)];
      if (param.type === "strings" || param.type === "names") {
        return [name, [value].flat().map(String)];
      }
      if (param.type !== "map") {
        return [name, value];
      }
      return [
        name,
        Object.fromEntries(entriesOf(value)?.map(([key, item]) => [key, String(item)]) ?? []),
      ];
    }),
  );
}

function findFault(param: Param, value: unknown, isPending: IsPending): string | undefined {
  if (isPending(value)) return undefined;
  const fault = (wanted: string, item: unknown) =>
    `must be ${wanted}${param.secret ? "" : `: got ${shown(item)}`}`;
  const items = itemsOf(param.type, value);
  if (items === undefined) return fault(TYPE_NAMES[param.type], value);
  const { form, keyForm, min = -Infinity, max = Infinity } = param;
  for (const [key] of entriesOf(value) ?? []) {
    if (keyForm && !isPending(key) && !keyForm.fits(String(key))) {
      return `has the key ${shown(key)}, which must be ${keyForm.wanted}`;
    }
  }
  for (const item of items.filter((each) => !isPending(each))) {
    if (!isItemOf(param.type, item)) return fault(TYPE_NAMES[param.type], item);
    if (param.enum?.includes(String(item)) === false) {
      return fault(`one of ${param.enum.join(", ")}`, item);
    }
    if (form?.fits(String(item)) === false) {
      const hasLineEnd = String(item).endsWith("\n") && form.fits(String(item).trimEnd());
      return fault(hasLineEnd ? WITHOUT_LINE_END : form.wanted, item);
    }
    if (Number(item) < min) return fault(`at least ${min}`, item);
    if (Number(item) > max) return fault(`at most ${max}`, item);
  }
  return undefined;
}

/**
 * Returns the items of a value to validate, or `undefined` if the value has the wrong structure.
 */
function itemsOf(type: ParamType, value: unknown): readonly unknown[] | undefined {
  if (type === "names") return [value].flat();
  if (type === "strings" || type === "integers") return Array.isArray(value) ? value : undefined;
  if (type === "list") return Array.isArray(value) ? [] : undefined;
  if (type === "map") return entriesOf(value)?.map(([, item]) => item);
  return type === "object" ? entriesOf(value) && [] : [value];
}

function isItemOf(type: ParamType, item: unknown): boolean {
  if (type === "integer" || type === "integers") return isWhole(item);
  if (type === "boolean") return typeof item === "boolean";
  if (type === "string" || type === "names") return typeof item === "string";
  return ["string", "number", "bigint", "boolean"].includes(typeof item);
}

function isWhole(value: unknown): boolean {
  return typeof value === "bigint" || Number.isInteger(value);
}

function entriesOf(value: unknown): [unknown, unknown][] | undefined {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return undefined;
  return value instanceof Map ? [...value] : Object.entries(value);
}

/** A long string is omitted, not truncated, because masking would miss a partial secret. */
function shown(value: unknown): string {
  if (typeof value === "string") {
    return value.length > 200 ? `a text of ${value.length} characters` : JSON.stringify(value);
  }
  return Array.isArray(value) ? "a list" : entriesOf(value) ? "a map" : String(value);
}
