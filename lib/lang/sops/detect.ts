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

/** Matches an encrypted value. Its groups are the data, the IV, the tag and the type. */
export const ENCRYPTED = /^ENC\[AES256_GCM,data:([^,]*),iv:([^,]+),tag:([^,]+),type:(\w+)\]$/;

/** An operator in the cluster decrypts such an object, and needs it as it is. */
function isForOperator(node: YamlNode): boolean {
  return textOf(node, "kind").endsWith("SopsSecret") && fieldOf(node, "apiVersion") !== undefined;
}

/**
 * The documents of a YAML or JSON text that has the metadata of SOPS or an encrypted value, outside
 * of SopsSecret objects. For any other text, none.
 */
export function sopsDocuments(text: string): readonly YamlNode[] {
  if (!/\bsops["']?[ \t]*:|ENC\[AES256_GCM,/.test(text)) return [];
  let documents: YamlNode[];
  try {
    documents = parseYaml(text).roots.map(({ node }) => node);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return [];
  }
  // The set grows during the loop, and visits the target of an alias once.
  const nodes = new Set(documents);
  for (const node of nodes) {
    if (node.kind === "scalar") {
      if (ENCRYPTED.test(node.text)) return documents;
    } else if (node.kind === "seq") node.items.forEach((item) => nodes.add(item));
    else if (!isForOperator(node)) node.entries.forEach(({ value }) => nodes.add(value));
  }
  const hasMetadata = (node: YamlNode) =>
    fieldOf(fieldOf(node, "sops"), "mac") !== undefined && !isForOperator(node);
  return documents.some(hasMetadata) ? documents : [];
}

/** Whether a text must be decrypted before it is used. */
export function isSops(text: string): boolean {
  return sopsDocuments(text).length > 0;
}

/** Whether SOPS has encrypted the fields that would show a text to be a template or a resource. */
export function mayHideDefinition(text: string): boolean {
  return sopsDocuments(text).some((node) =>
    fieldOf(node, "apiVersion") === undefined &&
    [textOf(node, "kind"), textOf(fieldOf(node, "metadata"), "type")]
      .some((value) => ENCRYPTED.test(value))
  );
}
