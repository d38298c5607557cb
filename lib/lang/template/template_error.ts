// SPDX-License-Identifier: AGPL-3.0-or-later

/** Template errors, with their position in the template. @module */

import { CodedError } from "../../base/errors.ts";

/** Whether an error occurred while parsing or while executing a template. */
export type TemplatePhase = "parse" | "execute";

/** The text of a template, and its name for error messages. */
export interface TemplateSource {
  readonly name: string;
  readonly text: string;
}

/** Creates the error for a position in a template. The reason never quotes data. */
export function templateError(
  phase: TemplatePhase,
  { name, text }: TemplateSource,
  offset: number,
  reason: string,
  details: Readonly<Record<string, unknown>> = {},
): CodedError {
  const before = text.slice(0, offset).split("\n");
  const line = before.length;
  const column = (before.at(-1)?.length ?? 0) + 1;
  const what = phase === "parse" ? "read" : "render";
  return new CodedError(
    "invalidArgument",
    `Cannot ${what} template "${name}": line ${line}, column ${column}: ${reason}`,
    { details: { ...details, phase, line, column, reason } },
  );
}

/** The error for a call of an unknown function; its detail `unknownFunction` is the name. */
export function unknownFunctionError(
  phase: TemplatePhase,
  source: TemplateSource,
  offset: number,
  name: string,
): CodedError {
  return templateError(phase, source, offset, `there is no function "${name}"`, {
    unknownFunction: name,
  });
}
