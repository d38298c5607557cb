// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads small YAML texts as plain values.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { isNull } from "../../lib/lang/yaml/resolve.ts";
import { decodeAny } from "./schema/decode.ts";
import { StepBudget } from "../../lib/lang/yaml/node.ts";
import { parseConfigText } from "./config_text.ts";
import { RawScalar } from "../../lib/lang/yaml/write.ts";

/**
 * The value of a text that holds one document; mappings become objects.
 *
 * @throws CodedError `invalidArgument`
 */
export function parseSimpleYaml(text: string): unknown {
  const parsed = parseConfigText(text);
  const roots = parsed.roots.filter(({ node }) => !isNull(node));
  const [root] = roots;
  if (root === undefined || roots.length !== 1) {
    throw new CodedError("invalidArgument", "Cannot read YAML: want exactly one document");
  }
  return toPlain(decodeAny(root.node, new StepBudget(parsed)));
}

/** Converts maps to objects without a prototype, so that keys such as `__proto__` are safe. */
export function toPlain(value: unknown): unknown {
  if (value instanceof Map) {
    const plain: Record<string, unknown> = Object.create(null);
    for (const [key, item] of value) plain[key] = toPlain(item);
    return plain;
  }
  if (Array.isArray(value)) return value.map(toPlain);
  return value instanceof RawScalar ? value.text : value;
}
