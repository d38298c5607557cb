// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An implementation of Go's `text/template`, the template language of Helm, Consul and Talos.
 *
 * A key that the data lacks is an error (`missingkey=error`). There are no complex numbers and no
 * methods, because data has none, and `js` is left out.
 *
 * @module
 */

import { Evaluation, type TemplateLimits } from "./evaluate.ts";
import { FUNCTIONS } from "./functions.ts";
import { parseTemplate as parse } from "./parser.ts";
import { keysBelow, rootFields } from "./root_fields.ts";
import type { TemplateSource } from "./template_error.ts";
import type { Value } from "./values.ts";

/** A parsed template, which can be executed any number of times. */
export interface Template {
  readonly text: string;
  /** The top-level data keys that the template references in any branch. */
  readonly fields: ReadonlySet<string>;
  /** The keys of a top-level map that the template names in any branch. */
  keysBelow(field: string): ReadonlySet<string>;
  /**
   * Executes the template.
   *
   * @throws CodedError `invalidArgument` with the position at which execution failed.
   */
  fill(data: Value): string;
}

const LIMITS: TemplateLimits = { depth: 500, steps: 10_000_000, length: 64 * 2 ** 20 };

/**
 * Parses a template.
 *
 * @throws CodedError `invalidArgument` with line and column of the first syntax error.
 */
export function parseTemplate(
  source: TemplateSource,
  limits: Partial<TemplateLimits> = {},
): Template {
  const templates = parse(source, (name) => FUNCTIONS.has(name));
  return {
    text: source.text,
    fields: rootFields(templates),
    keysBelow: (field) => keysBelow(templates, field),
    fill: (data) =>
      new Evaluation(source, templates, FUNCTIONS, { ...LIMITS, ...limits }).run(data),
  };
}
