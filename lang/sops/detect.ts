// SPDX-License-Identifier: AGPL-3.0-or-later

/** Recognizes files that SOPS has encrypted, without loading any cryptography. @module */

import { codeOf } from "../../base/errors.ts";
import type { YamlNode } from "../yaml/node.ts";
import { parseYaml } from "../yaml/parse.ts";

/** The value of a key, if the node is a mapping with that key. */
export function fieldOf(node: YamlNode | undefined, name: string): YamlNode | undefined {
  return node?.kind === "map" ? node.entries.find(({ key }) => key === name)?.value : undefined;
}

/** The text of a key, or "" unless it is a scalar. */
export function textOf(node: YamlNode | undefined, name: string): string {
  const value = fieldOf(node, name);
  return value?.kind === "scalar" ? value.text : "";
}

/** Whether a YAML or JSON text has the metadata of SOPS. */
export function isSops(text: string): boolean {
  if (!/\bsops["']?[ \t]*:/.test(text)) return false;
  try {
    return parseYaml(text).roots.some(({ node }) => fieldOf(fieldOf(node, "sops"), "mac"));
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return false;
  }
}
