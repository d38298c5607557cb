// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses a machine configuration or patch into YAML nodes. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { YamlText } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";

/**
 * Parses YAML text. A syntax error has the wording of Talos's loader, because users search for it.
 *
 * @throws CodedError `invalidArgument`; the details have the `line` and `column` of the error.
 */
export function parseConfigText(text: string): YamlText {
  try {
    return parseYaml(text);
  } catch (error) {
    if (!(error instanceof CodedError) || typeof error.details.reason !== "string") throw error;
    const { line, column, reason } = error.details;
    throw new CodedError(
      "invalidArgument",
      `decode error: go-yaml load error in scanner at L${line}.C${column}: ${reason}`,
      { details: { line, column, problem: reason } },
    );
  }
}
