// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates the keys and value types of a JSON object, and suggests corrections for unknown keys.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";

/** The check for each value type, keyed by the type's name in error messages. */
const FORMS = {
  "a string": isText,
  "a number": (value: unknown) => Number.isInteger(value),
  "true or false": (value: unknown) => typeof value === "boolean",
  "a list of strings": (value: unknown) => Array.isArray(value) && value.every(isText),
  "a mapping": isMapping,
  "a mapping of strings": (value: unknown) =>
    isMapping(value) && Object.values(value).every(isText),
  "a mapping of lists": (value: unknown) =>
    isMapping(value) && Object.values(value).every(Array.isArray),
} as const;

/** The name of a value type. */
export type ValueForm = keyof typeof FORMS;

function isText(value: unknown): value is string {
  return typeof value === "string";
}

function isMapping(value: unknown): value is object {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * Checks that an object has only known keys, each with a value of the expected type.
 *
 * @param what The name of the object in error messages.
 * @throws CodedError `invalidArgument` that lists all problems.
 */
export function checkNames(
  what: string,
  value: object,
  known: Readonly<Record<string, ValueForm>>,
): void {
  const problems = Object.entries(value).flatMap(([name, item]) => {
    const form = Object.hasOwn(known, name) ? known[name] : undefined;
    if (form !== undefined) return FORMS[form](item) ? [] : [`"${name}" must be ${form}`];
    const nearest = findNearest(name, Object.keys(known));
    const hint = nearest === undefined
      ? `valid names: ${Object.keys(known).join(", ")}`
      : `did you mean "${nearest}"?`;
    return [`unknown key "${name}"; ${hint}`];
  });
  if (problems.length === 0) return;
  throw new CodedError("invalidArgument", `Cannot read ${what}: ${problems.join("; ")}`);
}
