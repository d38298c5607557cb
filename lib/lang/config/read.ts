// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses a YAML configuration file and validates it against its schema. @module */

import { CodedError } from "../../base/errors.ts";
import { parseYaml } from "../yaml/parse.ts";
import { toValue } from "../yaml/value.ts";
import type { Report, Schema, Violation } from "./schema.ts";

/**
 * @param check Validates rules that span several keys. Invalid keys are absent from its input.
 * @throws CodedError `invalidArgument` that names every violation with path, value and rule.
 */
export function readConfigText<T>(
  text: string,
  schema: Schema<T>,
  check?: (document: T, source: unknown, report: Report) => void,
): T {
  const violations: Violation[] = [];
  const report = (violation: Violation): void => void violations.push(violation);
  const source = readYaml(text, report);
  const document = violations.length === 0 ? schema.read(source, "", report) : undefined;
  if (document !== undefined) check?.(document, source, report);
  if (violations.length > 0 || document === undefined) throw refuse(violations);
  return document;
}

function readYaml(text: string, report: (violation: Violation) => void): unknown {
  try {
    const parsed = parseYaml(text);
    const [root, second] = parsed.roots;
    if (second !== undefined) {
      report({ path: "", value: undefined, rule: 'must be a single YAML document: remove "---"' });
    }
    return root === undefined ? null : toValue(root.node, parsed);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    const { line, column, reason } = error.details;
    const hasPlace = typeof reason === "string";
    report({
      path: hasPlace ? `line ${line}, column ${column}` : "",
      value: undefined,
      rule: hasPlace ? `is not valid YAML: ${reason}` : `cannot be read: ${error.message}`,
    });
    return undefined;
  }
}

/** Formats a violation as one line. */
function describeViolation({ path, value, rule }: Violation): string {
  const where = path === "" ? "the document" : path;
  return value === undefined
    ? `${where} ${rule}`
    : `${where} ${rule}: got ${JSON.stringify(value)}`;
}

function refuse(violations: readonly Violation[]): CodedError {
  const lines = violations.map((violation) => `\n  ${describeViolation(violation)}`);
  const count = violations.length === 1 ? "1 violation" : `${violations.length} violations`;
  return new CodedError(
    "invalidArgument",
    `Cannot use the configuration, ${count}:${lines.join("")}`,
    {
      details: { violations },
    },
  );
}
