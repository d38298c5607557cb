// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the numbers in a document that are written like file modes. @module */

import type { Node } from "./node.ts";

/** An integer that is written as `0750`, which loses its zero, or as `0o750`. */
export interface OctalLiteral {
  readonly key: string;
  readonly node: Node;
  readonly losesZero: boolean;
}

export function listOctalLiterals(node: Node, key = ""): OctalLiteral[] {
  if (typeof node.value === "bigint") {
    const isOctal = node.value > 7 && /^0o?[0-7]{2,5}$/.test(node.written);
    return isOctal ? [{ key, node, losesZero: !node.written.includes("o") }] : [];
  }
  return [
    ...node.items.flatMap((item) => listOctalLiterals(item, key)),
    ...node.entries.entries().flatMap(([name, each]) => listOctalLiterals(each, name)),
  ];
}
