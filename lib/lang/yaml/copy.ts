// SPDX-License-Identifier: AGPL-3.0-or-later

/** Copies parsed YAML into values that can be edited and written again. @module */

import { StepBudget, type YamlNode } from "./node.ts";
import type { parseYaml } from "./parse.ts";
import { resolveScalar } from "./resolve.ts";
import { NodeText, RawScalar, type YamlValue } from "./write.ts";

/** The values that stay numbers or booleans when they replace a whole unquoted scalar. */
const TYPED = /^(?:true|false|0|-?[1-9]\d{0,14})$/;

/** Quotes a string that starts with white space, which a block scalar would lose. */
export function exactString(text: string): YamlValue {
  return /^\s/.test(text) ? new NodeText(text, "double") : text;
}

/**
 * Copies all documents. Numbers and booleans keep their text, so `0o600` and `0123` do not change.
 *
 * @param replace Changes the text of keys and strings.
 */
export function copyDocuments(
  parsed: ReturnType<typeof parseYaml>,
  replace: (text: string) => string = (text) => text,
): YamlValue[] {
  const budget = new StepBudget(parsed);
  return parsed.roots.map(({ node }) => copyNode(node, budget, replace));
}

/** Copies one node, as {@linkcode copyDocuments} does. */
export function copyNode(
  root: YamlNode,
  budget: StepBudget,
  replace: (text: string) => string = (text) => text,
): YamlValue {
  const copy = (node: YamlNode): YamlValue => {
    budget.step();
    if (node.kind === "seq") return node.items.map(copy);
    if (node.kind === "map") {
      return new Map(node.entries.map(({ key, value }) => [replace(key), copy(value)]));
    }
    if (resolveScalar(node).type !== "str") return new RawScalar(node.text || "null");
    const text = replace(node.text);
    return node.isPlain && node.tag === undefined && TYPED.test(text)
      ? new RawScalar(text)
      : exactString(text);
  };
  return copy(root);
}
