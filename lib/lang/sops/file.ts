// SPDX-License-Identifier: AGPL-3.0-or-later

/** A decrypted SOPS file, and its conversion to text. @module */

import type { ScalarNode, YamlNode } from "../yaml/node.ts";
import { resolveScalar } from "../yaml/resolve.ts";
import {
  joinDocuments,
  NodeText,
  RawScalar,
  SPEC_LAYOUT,
  writeYaml,
  type YamlValue,
} from "../yaml/write.ts";
import { fieldOf } from "./detect.ts";

/** The documents of a file, without comments and the metadata of SOPS. */
export interface SopsFile {
  readonly documents: readonly YamlNode[];
  /** The values that were encrypted. */
  readonly encrypted: ReadonlySet<ScalarNode>;
  lineOf(node: YamlNode): number;
}

/** Returns the text to write in place of an encrypted value, or `undefined` to write the value. */
export type Replace = (
  value: ScalarNode,
  path: readonly string[],
  document: YamlNode,
) => string | undefined;

/** The content of a file that SOPS has encrypted as a whole, because it did not know its format. */
export function binaryContentOf({ documents: [document, another] }: SopsFile): string | undefined {
  const data = fieldOf(document, "data");
  const isAlone = document?.kind === "map" && document.entries.length === 1 && !another;
  return isAlone && data?.kind === "scalar" ? data.text : undefined;
}

/** Writes the documents as YAML. */
export function writeSops({ documents, encrypted }: SopsFile, replace?: Replace): string {
  const valueOf = (node: YamlNode, path: readonly string[], document: YamlNode): YamlValue => {
    if (node.kind === "seq") {
      return node.items.map((item, index) => valueOf(item, [...path, String(index)], document));
    }
    if (node.kind === "map") {
      return new Map(
        node.entries.map(({ key, value }) => [key, valueOf(value, [...path, key], document)]),
      );
    }
    const replaced = encrypted.has(node) ? replace?.(node, path, document) : undefined;
    if (replaced !== undefined) return replaced;
    // An unquoted word such as `yes` is a boolean to Kubernetes, and must stay unquoted.
    if (
      resolveScalar(node).type !== "str" || node.isPlain && !node.tag && /^\w+$/.test(node.text)
    ) {
      return new RawScalar(node.text || "null");
    }
    return /^\s/.test(node.text) ? new NodeText(node.text, "double") : node.text;
  };
  return joinDocuments(documents.map((node) => writeYaml(valueOf(node, [], node), SPEC_LAYOUT)));
}
