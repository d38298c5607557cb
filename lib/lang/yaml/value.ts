// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts YAML to plain JavaScript values, for documents without a schema. @module */

import { StepBudget, type YamlNode, type YamlText } from "./node.ts";
import { parseYaml } from "./parse.ts";
import { resolveScalar } from "./resolve.ts";

/**
 * Converts a node to a value. Mappings become objects without a prototype, so keys such as
 * `__proto__` are safe. Integers beyond 2^53 become `bigint`, and timestamps stay strings.
 */
export function toValue(node: YamlNode, text: YamlText, resolve = resolveScalar): unknown {
  return convert(node, new StepBudget(text), resolve);
}

function convert(node: YamlNode, budget: StepBudget, resolve: typeof resolveScalar): unknown {
  budget.step();
  if (node.kind === "seq") return node.items.map((item) => convert(item, budget, resolve));
  if (node.kind === "map") {
    const object: Record<string, unknown> = Object.create(null);
    for (const { key, value } of node.entries) object[key] = convert(value, budget, resolve);
    return object;
  }
  const resolved = resolve(node);
  switch (resolved.type) {
    case "null":
      return null;
    case "int": {
      const number = Number(resolved.value);
      return Number.isSafeInteger(number) ? number : resolved.value;
    }
    case "timestamp":
      return node.text;
    default:
      return resolved.value;
  }
}

/** Parses a text and returns the value of each document. */
export function parseValues(source: string): unknown[] {
  const text = parseYaml(source);
  const budget = new StepBudget(text);
  return text.roots.map(({ node }) => convert(node, budget, resolveScalar));
}
