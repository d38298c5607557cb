// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the YAML that a field of a configuration holds as text. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { StepBudget } from "../../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../../lib/lang/yaml/parse.ts";
import { decodeAny } from "../schema/decode.ts";

/** The first document of a text; `null` if it is empty, and `undefined` if it is not YAML. */
export function readEmbeddedYaml(text: string): unknown {
  try {
    const parsed = parseYaml(text);
    const [root] = parsed.roots;
    return root === undefined ? null : decodeAny(root.node, new StepBudget(parsed));
  } catch (error) {
    // The parser's message could quote a secret.
    if (error instanceof CodedError) return undefined;
    throw error;
  }
}
